//! Writes `mykv.toml`, the system file of these tests, and its scripts.

use super::store::STORE;
use crate::framework::Sandbox;

/// The start of a short test.
pub const TEST: &str = "test --system ./mykv.toml --rate 100";

pub const TRY: &str = "try ./mykv.toml";

/// The test store's leader never changes.
pub const NO_FAILOVER: &str = "failover = 'never'";

/// It has no fresh keys, which would add a third to the cost of a run.
const STORE_FILE: &str = r#"[node]
start  = "COMMAND"
ready  = "GET /health"
leader = ["GET /leader", "json.leads"]
fixed_keys = true
[client]
read  = ["GET /kv/{{ key }}", "json.value"]
write = "PUT /kv/{{ key }} {{ value }}"
cas   = ["POST /kv/{{ key }} {{ old }} {{ new }}", "json.swapped"]
"#;

/// The command that starts a node of the test store.
pub fn start_command(bug: &str) -> String {
    let program = std::env::current_exe().expect("this program");
    let arguments = "{{ http.listen }} {{ shared }}/state {{ all.http }}";
    format!("{} {STORE} {arguments} {bug}", program.display())
}

pub fn system<'s>(sandbox: &'s Sandbox, text: &str) -> System<'s> {
    sandbox.write("mykv.toml", text);
    System(sandbox)
}

/// The test store with this bug.
pub fn store<'s>(sandbox: &'s Sandbox, bug: &str) -> System<'s> {
    system(sandbox, &STORE_FILE.replace("COMMAND", &start_command(bug)))
}

/// The correct store without failover. Each node first runs these commands, with its data directory in `$DATA`.
pub fn wrapped_store<'s>(sandbox: &'s Sandbox, commands: &str) -> System<'s> {
    let file = store(sandbox, "none").node(NO_FAILOVER);
    file.wrap(commands).env("DATA={{ data }}")
}

/// One node that does nothing, for a driver that is the whole system.
pub fn idle_node(sandbox: &Sandbox) -> System<'_> {
    system(sandbox, "[node]\ncount = 1\nstart = 'sleep 600'\n[client]")
}

/// The library's test of the system file, which stores its runs in `runs`.
pub fn library_test(sandbox: &Sandbox) -> perjury::Test {
    let test = perjury::Test::from_file(sandbox.path("mykv.toml"));
    test.expect("a system file").store(sandbox.path("runs"))
}

/// The system file in a sandbox. Each method changes it at once.
#[derive(Clone, Copy)]
pub struct System<'s>(&'s Sandbox);

impl System<'_> {
    fn text(self) -> String {
        self.0.read("mykv.toml")
    }

    /// Replaces the first occurrence.
    #[track_caller]
    pub fn replace(self, old: &str, new: &str) -> Self {
        assert!(self.text().contains(old), "the system file lacks {old:?}");
        system(self.0, &self.text().replacen(old, new, 1))
    }

    /// Adds keys to `[node]`.
    pub fn node(self, keys: &str) -> Self {
        self.replace("[node]", &format!("[node]\n{keys}"))
    }

    /// Adds keys to `[client]`, or further tables.
    pub fn append(self, lines: &str) -> Self {
        system(self.0, &format!("{}\n{lines}", self.text()))
    }

    /// Replaces the keys of `[client]`, and all later tables.
    pub fn client(self, keys: &str) -> Self {
        let text = self.text();
        let (nodes, _) = text.split_once("[client]").expect("a client");
        system(self.0, &format!("{nodes}[client]\n{keys}"))
    }

    /// Puts words before the store's `start` command.
    pub fn prefix(self, words: &str) -> Self {
        self.replace("start  = \"", &format!("start  = \"{words} "))
    }

    pub fn env(self, variables: &str) -> Self {
        self.prefix(&format!("env {variables}"))
    }

    /// Starts the store by `wrap.sh`, which runs these commands first.
    pub fn wrap(self, commands: &str) -> Self {
        self.0.write("wrap.sh", format!("{commands}\nexec \"$@\""));
        self.prefix("sh wrap.sh")
    }

    /// Replaces the client with a shell script, which runs `body` for each `$request` with its `$id`.
    pub fn driver(self, operations: &[&str], body: &str) -> Self {
        let script = format!(
            r#"read hello; echo '{{"hello":1,"ops":{operations:?}}}'
            while read request; do id=${{request#*\"id\":}}; id=${{id%%,*}}; {body}; done"#
        );
        self.0.write("driver.sh", script);
        self.client("driver = 'sh driver.sh'")
    }
}
