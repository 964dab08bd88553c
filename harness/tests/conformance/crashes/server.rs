//! A node of the store. It owns some keys, and redirects requests for the others.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, BufReader, Write as _};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::sync::Mutex;
use std::time::Duration;

use serde_json::{Value, json};

use super::methods::Method;
use super::storage::Storage;
use crate::conformance::node::{Message, read_request};

/// How long the step after an early reply waits. The client has to get the reply first.
const LAG: Duration = Duration::from_millis(10);

#[derive(Default)]
struct Values(BTreeMap<String, Value>);

impl Values {
    /// Executes `/F/KEY/ARGUMENT…`. Returns the result, and whether it is a change.
    fn execute(&mut self, path: &str) -> (Value, bool) {
        let parts = Vec::from_iter(path.split('/').skip(1));
        let argument = |index: usize| serde_json::from_str::<Value>(parts[index]).expect("JSON");
        let value = self.0.entry(parts[1].to_owned()).or_default();
        match (parts[0], &mut *value) {
            ("members", Value::Null) => return (json!([]), false),
            ("members" | "read", _) => return (value.clone(), false),
            ("cas", old) if *old != argument(2) => return (false.into(), false),
            ("cas", _) => *value = argument(3),
            ("write", _) => *value = argument(2),
            ("delete", _) => *value = Value::Null,
            (_, Value::Array(members)) => members.push(argument(2)),
            _ => *value = json!([argument(2)]),
        }
        (true.into(), true)
    }
}

struct Server {
    method: Method,
    /// A restart that replied early would race with its own kill, and a replay of its image could pass.
    is_first_start: bool,
    state: Mutex<(Values, Storage)>,
    log: File,
}

/// Runs a node until it is killed.
pub fn main(method: Method, arguments: &[String]) -> io::Result<()> {
    let [name, listen, disk, peers] = arguments else {
        return Err(io::Error::other("expected NAME LISTEN DISK PEERS"));
    };
    let (folder, mut values) = (Path::new(disk).join(name), Values::default());
    let is_first_start = !folder.exists();
    fs::create_dir_all(&folder)?;
    File::open(disk)?.sync_all()?;
    let (storage, changes) = Storage::open(method, &folder)?;
    for change in changes {
        values.execute(&change);
    }
    let server = &Server {
        method,
        is_first_start,
        log: storage.log.try_clone()?,
        state: Mutex::new((values, storage)),
    };
    let (listener, peers) = (TcpListener::bind(listen)?, &Vec::from_iter(peers.split(',')));
    let serve = move |stream: TcpStream| {
        let mut reader = BufReader::new(&stream);
        while let Some(Message { path, .. }) = read_request(&mut reader) {
            let key = path.split('/').nth(2).expect("a key");
            let owner = key.bytes().map(usize::from).sum::<usize>() % peers.len();
            if *name == format!("n{}", owner + 1) {
                server
                    .execute(&path, |body| respond(&stream, "200 OK", &body.to_string()))
                    .expect("a working disk");
            } else {
                respond(
                    &stream,
                    &format!("307 Moved\r\nlocation: http://{}{path}", peers[owner]),
                    "",
                );
            }
        }
    };
    std::thread::scope(|scope| {
        for stream in listener.incoming().flatten() {
            scope.spawn(move || serve(stream));
        }
    });
    Ok(())
}

fn respond(mut stream: &TcpStream, head: &str, body: &str) {
    // The client may be gone.
    let _ = stream
        .write_all(format!("HTTP/1.1 {head}\r\ncontent-length: {}\r\n\r\n{body}", body.len()).as_bytes());
}

impl Server {
    fn execute(&self, path: &str, reply: impl FnOnce(Value)) -> io::Result<()> {
        let mut state = self.state.lock().expect("no panic");
        let (values, storage) = &mut *state;
        let (result, is_change) = values.execute(path);
        if is_change && self.method == Method::RepliesBeforeWrite && self.is_first_start {
            reply(result);
            std::thread::sleep(LAG);
            return storage.save(path);
        }
        if is_change {
            storage.save(path)?;
        }
        drop(state);
        // A read also waits for the changes that it has seen.
        if self.method == Method::GroupCommit {
            self.log.sync_data()?;
        }
        reply(result);
        if is_change && self.method == Method::RepliesBeforeFsync {
            std::thread::sleep(LAG);
            self.log.sync_data()?;
        }
        Ok(())
    }
}
