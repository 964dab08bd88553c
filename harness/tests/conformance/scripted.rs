//! A simulated test of a store that a closure describes. It is for cases that have to be exactly so.

use std::collections::BTreeMap;
use std::io::{self, BufReader, Write};
use std::rc::Rc;
use std::sync::{Arc, Mutex, MutexGuard};

use perjury_runtime::Instant;
use perjury_verdict::Summary;
use serde_json::{Value, json};

use crate::conformance::folder::{Folder, Mode, OUTPUT};
use crate::conformance::node::{Message, read_request};
use crate::conformance::os::{Port, Stdio, Stream};
use crate::conformance::simulation::{PROGRAM, Simulation};

/// Three nodes. `NODE` stands for the store's command, and `PROGRAM` for that of [`Scripted::program`].
pub const FILE: &str = r#"
[node]
count = 3
failover = "never"
start = "NODE"

[client]
fail = "status == 421"
read = ["GET /read/{{ key }}", "json"]
write = "POST /write/{{ key }}/{{ value }}"
"#;

/// What all nodes of a cluster share. It survives kills, so the store is linearizable unless a test changes it.
pub type Data = BTreeMap<String, Value>;

/// A status and a body, or `None` to close the connection.
pub type Response = Option<(u16, Value)>;

/// A running node.
pub struct Process {
    /// Its name, such as `n1` or `db1`.
    pub name: String,
    pub is_restarted: bool,
    pub started: Instant,
    data: Arc<Mutex<Data>>,
}

/// The request `/F/KEY/ARGUMENT…`.
pub struct Call<'a> {
    pub node: &'a Process,
    pub f: &'a str,
    pub key: &'a str,
    pub arguments: Vec<Value>,
    pub message: &'a Message,
}

impl Process {
    /// Do not sleep while holding this.
    pub fn data(&self) -> MutexGuard<'_, Data> {
        self.data.lock().expect("no panic")
    }

    /// Increments a counter in the cluster's data, and returns it.
    pub fn count(&self, name: &str) -> u64 {
        let mut data = self.data();
        let count = data.get(name).and_then(Value::as_u64).unwrap_or(0) + 1;
        data.insert(name.to_owned(), count.into());
        count
    }
}

impl Call<'_> {
    /// What a correct store does. Any other function succeeds without effect.
    pub fn execute(&self) -> Response {
        let (mut data, argument) = (self.node.data(), |index: usize| self.arguments[index].clone());
        let old = data.get(self.key).cloned().unwrap_or_default();
        let mut list = old.as_array().cloned().unwrap_or_default();
        let (new, result) = match self.f {
            "read" => return Some((200, old)),
            "members" => return Some((200, list.into())),
            "write" => (argument(0), true.into()),
            "delete" => (Value::Null, true.into()),
            "cas" if old == argument(0) => (argument(1), true.into()),
            "cas" => return Some((412, false.into())),
            "increment" => (
                json!(old.as_i64().unwrap_or(0) + argument(0).as_i64()?),
                true.into(),
            ),
            "add" | "append" | "enqueue" => ([list, vec![argument(0)]].concat().into(), true.into()),
            "dequeue" if list.is_empty() => return Some((200, Value::Null)),
            "dequeue" => {
                let first = list.remove(0);
                (list.into(), first)
            }
            _ => return Some((200, true.into())),
        };
        data.insert(self.key.to_owned(), new);
        Some((200, result))
    }
}

type Program = dyn Fn(&[String], Stdio) -> io::Result<u8>;

pub struct Scripted {
    pub file: String,
    pub defaults: &'static str,
    /// They follow the defaults, and so override them.
    pub options: String,
    /// The steps of `--plan`.
    pub plan: Vec<Value>,
    pub slowdown: u32,
    /// Runs before a node listens.
    pub on_start: Arc<dyn Fn(&Process) + Send + Sync>,
    pub respond: Arc<dyn Fn(&Call<'_>) -> Response + Send + Sync>,
    /// A driver or a command.
    pub program: Rc<Program>,
}

/// A finished test.
pub struct Finished {
    pub exit_code: u8,
    pub output: String,
    /// It has none after a usage error.
    pub summary: Option<Summary>,
    pub folder: Folder,
}

impl Scripted {
    pub fn new(respond: impl Fn(&Call<'_>) -> Response + Send + Sync + 'static) -> Self {
        Scripted {
            file: FILE.to_owned(),
            defaults: "-t 2s --rate 40 --recovery-limit 4s --seed 1",
            options: String::new(),
            plan: Vec::new(),
            slowdown: 1,
            on_start: Arc::new(|_| {}),
            respond: Arc::new(respond),
            program: Rc::new(|_, _| Ok(0)),
        }
    }

    pub fn options(mut self, options: &str) -> Self {
        self.options += &format!(" {options}");
        self
    }

    /// Replaces a part of the system file.
    pub fn edit(mut self, old: &str, new: &str) -> Self {
        assert!(self.file.contains(old), "the file lacks {old:?}");
        self.file = self.file.replace(old, new);
        self
    }

    /// Adds lines to `[client]`, or tables.
    pub fn with_lines(mut self, lines: &str) -> Self {
        self.file += &format!("\n{lines}");
        self
    }

    /// Adds a fault to the plan, as `plan.json` has it.
    pub fn fault(mut self, from_ms: u64, until_ms: u64, fault: Value) -> Self {
        let id = self.plan.len() / 2 + 1;
        self.plan
            .push(json!({"at_ms": from_ms, "id": id, "inject": fault}));
        self.plan.push(json!({"at_ms": until_ms, "id": id, "heal": true}));
        self
    }

    /// Replaces the keys of `[client]`.
    pub fn with_client(mut self, lines: &str) -> Self {
        self.file.truncate(self.file.find("[client]").expect("a client"));
        self.with_lines(&format!("[client]\n{lines}"))
    }

    /// Uses a driver that has the data. It does not respond if the function returns null.
    pub fn with_driver(
        mut self,
        operations: &'static [&str],
        respond: impl FnMut(&Value) -> Value + Clone + 'static,
    ) -> Self {
        self.program = Rc::new(move |_, Stdio { mut input, write }| {
            let mut respond = respond.clone();
            input.next();
            write(json!({"hello": 1, "ops": operations}).to_string());
            for line in input {
                let request: Value = serde_json::from_str(&line)?;
                let mut response = respond(&request);
                if !response.is_null() {
                    response["id"] = request["id"].clone();
                    write(response.to_string());
                }
            }
            Ok(0)
        });
        self.with_client("driver = 'PROGRAM driver'")
    }

    /// Plans `[fault.own]` at a node.
    pub fn own_fault(self, node: &str, is_stopped: bool, until_ms: u64) -> Self {
        let action = json!({"defined": {"name": "own", "stopped": is_stopped}});
        let fault = json!({"kind": "external", "target": {"nodes": [node]}, "action": action});
        self.fault(500, until_ms, fault)
    }

    /// Kills these nodes for half a second.
    pub fn kill(self, at_ms: u64, nodes: &[&str]) -> Self {
        let fault = json!({"kind": "kill", "target": {"nodes": nodes}, "crash": "kill"});
        self.fault(at_ms, at_ms + 500, fault)
    }

    pub fn run(self) -> io::Result<Finished> {
        let mut folder = self.folder()?;
        let mut line = format!("test --system store.toml {}", self.defaults);
        if !self.plan.is_empty() {
            folder.write("plan.json", json!({"steps": self.plan}).to_string())?;
            line += " --plan plan.json";
        }
        line += &self.options;
        let result = self.simulation(&folder).run(&line)?;
        let exit_code = result
            .as_ref()
            .map_or_else(|error| error.exit_code(), |run| run.summary.exit_code);
        folder.simulated_run = result.ok();
        Ok(Finished {
            exit_code,
            output: folder.read(OUTPUT),
            summary: folder.simulated_run.as_ref().map(|run| run.summary.clone()),
            folder,
        })
    }

    /// Runs `perjury try` instead of a test.
    pub fn try_file(self) -> io::Result<Finished> {
        let folder = self.folder()?;
        Ok(Finished {
            exit_code: self.simulation(&folder).try_file("store.toml")?,
            output: folder.read(OUTPUT),
            summary: None,
            folder,
        })
    }

    fn folder(&self) -> io::Result<Folder> {
        let folder = Folder::new(Mode::Simulated, "scripted")?;
        let node = "PROGRAM as-node {{ name }} {{ http.listen }} {{ shared }}";
        folder.write(
            "store.toml",
            self.file.replace("NODE", node).replace("PROGRAM", PROGRAM),
        )?;
        Ok(folder)
    }

    fn simulation(self, folder: &Folder) -> Simulation<'_> {
        let (slowdown, clusters) = (self.slowdown, Mutex::default());
        let programs = Rc::new(move |words: &[String], stdio| match words {
            [role, name, listen, shared] if role == "as-node" => self.serve(&clusters, name, listen, shared),
            _ => (self.program)(words, stdio),
        });
        Simulation {
            slowdown,
            ..Simulation::new(folder.path(), programs)
        }
    }

    fn serve(
        &self,
        clusters: &Mutex<BTreeMap<String, Cluster>>,
        name: &str,
        listen: &str,
        shared: &str,
    ) -> io::Result<u8> {
        let node = {
            let mut clusters = clusters.lock().expect("no panic");
            let cluster = clusters.entry(shared.to_owned()).or_default();
            Process {
                name: name.to_owned(),
                is_restarted: !cluster.started.insert(name.to_owned()),
                started: Instant::now(),
                data: Arc::clone(&cluster.data),
            }
        };
        (self.on_start)(&node);
        let respond = Arc::clone(&self.respond);
        Port::bind(listen)?.serve(move |stream| {
            let mut reader = BufReader::new(&stream);
            while answer(&node, &mut reader, &*respond).is_some() {}
        })
    }
}

/// A test may start over with a new one.
#[derive(Default)]
struct Cluster {
    data: Arc<Mutex<Data>>,
    started: std::collections::BTreeSet<String>,
}

fn answer(
    node: &Process,
    reader: &mut BufReader<&Stream>,
    respond: &dyn Fn(&Call<'_>) -> Response,
) -> Option<()> {
    let message = read_request(reader)?;
    let mut parts = message.path.split('?').next()?.split('/').skip(1);
    let (status, body) = respond(&Call {
        node,
        f: parts.next()?,
        key: parts.next().unwrap_or_default(),
        arguments: Vec::from_iter(parts.map(|text| match text {
            "" => Value::Null,
            _ => serde_json::from_str(text).unwrap_or_else(|_| text.into()),
        })),
        message: &message,
    })?;
    let body = body.to_string();
    let response = format!(
        "HTTP/1.1 {status} -\r\ncontent-length: {}\r\n\r\n{body}",
        body.len()
    );
    reader.get_mut().write_all(response.as_bytes()).ok()
}

impl Finished {
    /// Checks the exit code, and that the output matches these regular expressions.
    #[track_caller]
    pub fn expect(self, exit_code: u8, patterns: &[&str]) -> Self {
        let matches = |pattern: &&str| {
            regex::Regex::new(pattern)
                .expect("a valid pattern")
                .is_match(&self.output)
        };
        assert!(
            self.exit_code == exit_code && patterns.iter().all(matches),
            "expected exit code {exit_code} with {patterns:?}, found {}:\n{}",
            self.exit_code,
            self.output
        );
        self
    }
}
