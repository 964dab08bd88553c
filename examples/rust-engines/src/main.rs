//! Serves a storage engine over HTTP: `/txn`, `/table`, `/integrity`, `/version`, `/reopen`, and a path for each maintenance task.
//!
//! Only a conflict or an unknown name in a step is a definite failure (409). Any other error ends the process without a response,
//! because the commit may be durable and the engine needs recovery. Perjury accepts that exit only during a fault that explains it.

mod engine;
mod fjall;
mod operations;
mod redb;
mod surrealkv;
mod table;

use std::net::TcpListener;
use std::path::Path;
use std::sync::{Mutex, RwLock};

use serde_json::{Value, json};
use touche::{Body, HttpBody, Request, Response, Server};

use engine::{Engine, Result};
use table::Sessions;

struct Host {
    name: &'static str,
    folder: &'static Path,
    /// Locked before `engine`, on which each session holds a read lock.
    sessions: Mutex<Sessions>,
    /// `None` only while it is locked for reopening.
    engine: RwLock<Option<Box<dyn Engine>>>,
    maintenance: Mutex<()>,
}

impl Host {
    fn reopen(&self, sessions: &mut Sessions) {
        sessions.clear();
        let mut engine = self.engine.write().unwrap();
        if let Some(old) = engine.take() {
            or_exit("close", old.close());
        }
        let opened = match self.name {
            "fjall" => fjall::open(self.folder),
            "redb" => redb::open(self.folder),
            "surrealkv" => surrealkv::open(self.folder),
            name => Err(format!("unknown engine '{name}'; expected one of: fjall, redb, surrealkv").into()),
        };
        *engine = Some(or_exit("open", opened));
    }

    fn version(&self) -> Option<&str> {
        let package = format!("name = \"{}\"", self.name);
        include_str!("../Cargo.lock")
            .split_once(&package)?
            .1
            .split('"')
            .nth(1)
    }

    fn maintain(&self, engine: &dyn Engine, task: &str) -> bool {
        let _turn = self.maintenance.lock().unwrap();
        or_exit(task, engine.maintain(task))
    }

    fn route(&'static self, path: &str, body: &[u8]) -> (u16, Value) {
        let result = match (path, serde_json::from_slice(body)) {
            ("version", _) => return (200, json!(self.version())),
            ("txn", Ok(request)) => {
                operations::transact(self.engine.read().unwrap().as_deref().unwrap(), &request)
            }
            ("table", Ok(step)) => table::run(self, step),
            // The client may have disconnected in the middle of its request.
            ("txn" | "table", Err(error)) => return (400, json!(error.to_string())),
            (task, _) => return self.run_task(task),
        };
        or_exit(path, result).map_or((409, json!("conflict")), |reads| (200, reads))
    }

    fn run_task(&self, task: &str) -> (u16, Value) {
        let mut sessions = self.sessions.lock().unwrap();
        if task == "reopen" {
            self.reopen(&mut sessions);
            return (200, Value::Null);
        }
        let engine = self.engine.read().unwrap();
        let engine = engine.as_deref().unwrap();
        // A task that waits for sessions has to end them. Any other runs concurrently with their steps.
        if engine.takes_locks() {
            sessions.clear();
        } else {
            drop(sessions);
        }
        match task {
            "integrity" => (200, json!(or_exit(task, operations::find_damage(engine)))),
            _ => (if self.maintain(engine, task) { 200 } else { 404 }, Value::Null),
        }
    }

    fn respond(&'static self, request: Request<Body>) -> std::io::Result<Response<String>> {
        let (head, body) = request.into_parts();
        let (status, value) = self.route(head.uri.path().trim_start_matches('/'), &body.into_bytes()?);
        Response::builder()
            .status(status)
            .body(value.to_string())
            .map_err(std::io::Error::other)
    }
}

fn or_exit<T>(action: &str, result: Result<T>) -> T {
    result.unwrap_or_else(|error| {
        eprintln!("error: {action} failed: {error}");
        std::process::exit(1)
    })
}

fn main() -> Result<()> {
    let arguments: Vec<String> = std::env::args().collect();
    let [_, name, address, folder, ..] = arguments.leak() else {
        return Err("usage: rust-engines ENGINE ADDRESS FOLDER [SETTING=VALUE…]".into());
    };
    let host: &Host = Box::leak(Box::new(Host {
        name,
        folder: Path::new(folder),
        sessions: Mutex::default(),
        engine: RwLock::default(),
        maintenance: Mutex::default(),
    }));
    host.reopen(&mut Sessions::new());
    let listener = TcpListener::bind(&*address)?;
    std::thread::scope(|scope| {
        for stream in listener.incoming().flatten() {
            scope.spawn(move || {
                let server = Server::builder().nodelay(true).from_connections([stream]);
                server.serve_single_thread(|request| host.respond(request))
            });
        }
    });
    Ok(())
}
