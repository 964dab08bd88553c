//! A driver in Rust, for memcached's text protocol: `examples/memcached/memcached.toml` uses it, `docs/guides/drivers.md` explains it.
//!
//! An answer is "ok" if the operation happened, "fail" only if it surely did not, and "info" if nobody knows.

use std::io::{self, BufRead, BufReader, Write};
use std::net::TcpStream;
use std::time::Duration;

use serde::Deserialize;
use serde_json::{Value, json};

#[derive(Deserialize)]
struct Operation {
    id: u64,
    node: String,
    f: String,
    key: String,
    #[serde(default)]
    value: Value,
    timeout_ms: u64,
}

fn main() -> io::Result<()> {
    let mut lines = io::stdin().lines();
    let hello: Value = serde_json::from_str(&lines.next().ok_or(io::ErrorKind::UnexpectedEof)??)?;
    println!("{}", json!({"hello": 1, "ops": ["read", "write", "delete"]}));
    for line in lines {
        let operation: Operation = serde_json::from_str(&line?)?;
        let address: String = serde_json::from_value(hello["nodes"][&operation.node]["client"].clone())?;
        // A node that hangs must not hold up the clients of the others.
        std::thread::spawn(move || {
            let id = operation.id;
            let answer = match TcpStream::connect(address).map(|node| carry_out(&node, &operation)) {
                Ok(Ok(value)) => json!({"id": id, "ok": true, "value": value}),
                Ok(Err(error)) => json!({"id": id, "info": error.to_string()}),
                Err(never_sent) => json!({"id": id, "fail": never_sent.to_string()}),
            };
            println!("{answer}");
        });
    }
    Ok(())
}

/// Sends the operation and returns the value that was read, or null.
fn carry_out(mut node: &TcpStream, operation: &Operation) -> io::Result<Value> {
    node.set_read_timeout(Some(Duration::from_millis(operation.timeout_ms)))?;
    let (key, value) = (&operation.key, operation.value.to_string());
    let request = match operation.f.as_str() {
        "write" => format!("set {key} 0 0 {}\r\n{value}\r\n", value.len()),
        "delete" => format!("delete {key}\r\n"),
        _ => format!("get {key}\r\n"),
    };
    node.write_all(request.as_bytes())?;
    let mut lines = BufReader::new(node).lines();
    let mut next_line = || lines.next().ok_or(io::ErrorKind::UnexpectedEof)?;
    match next_line()?.as_str() {
        "STORED" | "DELETED" | "NOT_FOUND" | "END" => Ok(Value::Null),
        header if header.starts_with("VALUE ") => {
            let value = next_line()?;
            // Only the line after the value shows that no crash cut it short.
            next_line()?;
            Ok(serde_json::from_str(&value)?)
        }
        error => Err(io::Error::other(error)),
    }
}
