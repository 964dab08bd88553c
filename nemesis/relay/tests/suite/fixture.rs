//! A relay on loopback whose hooks a test controls.

use std::io::{ErrorKind, Read};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use perjury_relay::{Decision, Hooks, Point, Protocol, serve};

type Decide = Arc<dyn Fn(&Point) -> Decision + Send + Sync>;

#[derive(Default)]
struct Recorder {
    decide: Mutex<Option<Decide>>,
    events: Mutex<Vec<String>>,
}

impl Hooks for Recorder {
    fn at(&self, point: &Point) -> Decision {
        self.events.lock().unwrap().push(point.name.clone());
        let decide = self.decide.lock().unwrap().clone();
        decide.map_or(Decision::Continue, |decide| decide(point))
    }

    fn unreadable(&self, what: &'static str) {
        self.events.lock().unwrap().push(what.to_owned());
    }
}

pub struct Relay {
    address: SocketAddr,
    store: TcpListener,
    recorder: Arc<Recorder>,
}

impl Relay {
    pub fn start(protocol: Protocol) -> Self {
        let [listener, store] = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
        let (address, target) = (listener.local_addr().unwrap(), store.local_addr().unwrap());
        let recorder = Arc::new(Recorder::default());
        let hooks: Arc<dyn Hooks> = recorder.clone();
        std::thread::spawn(move || serve(&listener, target, protocol, &hooks));
        Self {
            address,
            store,
            recorder,
        }
    }

    pub fn decide(&self, decide: impl Fn(&Point) -> Decision + Send + Sync + 'static) {
        *self.recorder.decide.lock().unwrap() = Some(Arc::new(decide));
    }

    /// The caller's and the store's end of a new connection.
    pub fn connect(&self) -> [TcpStream; 2] {
        let ends = [
            TcpStream::connect(self.address).unwrap(),
            self.store.accept().unwrap().0,
        ];
        for end in &ends {
            end.set_nodelay(true).unwrap();
            end.set_read_timeout(Some(Duration::from_secs(30))).unwrap();
        }
        ends
    }

    /// The points and the unreadable traffic since the last call.
    pub fn events(&self) -> Vec<String> {
        std::mem::take(&mut self.recorder.events.lock().unwrap())
    }
}

/// All bytes, and whether a reset followed them.
pub fn read_all(mut socket: &TcpStream) -> (Vec<u8>, bool) {
    let mut bytes = Vec::new();
    let error = socket.read_to_end(&mut bytes).err().map(|error| error.kind());
    assert_ne!(error, Some(ErrorKind::WouldBlock), "the connection is stuck");
    (bytes, error.is_some())
}
