//! Serves a storage engine over HTTP: `/txn`, `/integrity`, `/version`, `/reopen`, and a path for each maintenance task.
//!
//! Only a conflict is a definite failure (409). Any other error ends the process without a response, because the commit may be
//! durable and the engine needs recovery. Perjury accepts that exit only during a fault that explains it.

mod engine;
mod fjall;
mod operations;
mod redb;
mod surrealkv;

use std::net::TcpListener;
use std::path::Path;
use std::sync::{Mutex, RwLock};

use serde_json::{Value, json};
use touche::{Body, HttpBody, Request, Response, Server};

use engine::{Engine, Result};

struct Host<'a> {
    name: &'a str,
    folder: &'a Path,
    /// `None` only while it is locked for reopening.
    engine: RwLock<Option<Box<dyn Engine>>>,
    maintenance: Mutex<()>,
}

impl Host<'_> {
    fn reopen(&self) {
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

    fn route(&self, path: &str, body: &[u8]) -> (u16, Value) {
        if path == "reopen" {
            self.reopen();
            return (200, Value::Null);
        }
        let engine = self.engine.read().unwrap();
        let engine = engine.as_deref().unwrap();
        match path {
            "version" => (200, json!(self.version())),
            "integrity" => (200, json!(or_exit(path, operations::find_damage(engine)))),
            "txn" => match serde_json::from_slice(body) {
                Ok(request) => or_exit(path, operations::transact(engine, &request))
                    .map_or((409, json!("conflict")), |reads| (200, reads)),
                // The client may have disconnected in the middle of its request.
                Err(error) => (400, json!(error.to_string())),
            },
            task => {
                let _turn = self.maintenance.lock().unwrap();
                let exists = or_exit(task, engine.maintain(task));
                (if exists { 200 } else { 404 }, Value::Null)
            }
        }
    }

    fn respond(&self, request: Request<Body>) -> std::io::Result<Response<String>> {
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
    let [_, name, address, folder, ..] = &arguments[..] else {
        return Err("usage: rust-engines ENGINE ADDRESS FOLDER [SETTING=VALUE…]".into());
    };
    let host = &Host {
        name,
        folder: Path::new(folder),
        engine: RwLock::default(),
        maintenance: Mutex::default(),
    };
    host.reopen();
    let listener = TcpListener::bind(address)?;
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
