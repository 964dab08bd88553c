//! The steps of the workload `table`. Transactions and cursors borrow from the engine, so each open one has a thread.

use std::collections::HashMap;
use std::sync::mpsc::{Receiver, Sender, channel};

use serde_json::{Value, json};

use crate::engine::{Engine, Range, Result, Transaction};
use crate::operations::{bytes, fetch, read, scan, write};
use crate::{Host, or_exit};

/// Dropping a session ends its thread.
pub struct Session {
    steps: Sender<Value>,
    results: Receiver<Option<Value>>,
    is_transaction: bool,
}

pub type Sessions = HashMap<String, Session>;

/// Returns `None` if the step definitely failed.
pub fn run(host: &'static Host, step: Value) -> Result<Option<Value>> {
    let mut sessions = host.sessions.lock().unwrap();
    let keep = step["keep"].as_array().ok_or("'keep' is not a list")?;
    sessions.retain(|name, _| keep.contains(&json!(name)));
    if step["f"] == "reopen" {
        host.reopen(&mut sessions);
        return Ok(Some(Value::Null));
    }
    let engine = host.engine.read().unwrap();
    let engine = engine.as_deref().unwrap();
    let would_wait = match step["f"].as_str() {
        Some("maintain") => !sessions.is_empty(),
        Some("write") if step["txn"].is_string() => false,
        Some("write" | "begin") => sessions.values().any(|session| session.is_transaction),
        _ => false,
    };
    if engine.takes_locks() && would_wait {
        return Ok(None);
    }
    if let Some(task) = step["task"].as_str() {
        return Ok(host.maintain(engine, task).then_some(Value::Null));
    }
    let Some(name) = step["txn"].as_str().or(step["cursor"].as_str()) else {
        let mut transaction = begin(engine, &step)?;
        let result = apply(&mut *transaction, &step)?;
        return Ok(transaction.commit()?.then_some(result));
    };
    let is_transaction = step["txn"].is_string();
    if step["f"] == if is_transaction { "begin" } else { "open" } {
        let ((steps, requests), (responses, results)) = (channel(), channel());
        std::thread::spawn(move || or_exit("table", serve(host, &requests, &responses)));
        sessions.insert(
            name.into(),
            Session {
                steps,
                results,
                is_transaction,
            },
        );
    }
    // Its thread ends with a commit, also one that fails.
    let ended = (step["f"] == "commit").then(|| sessions.remove(name)).flatten();
    Ok(ended.as_ref().or(sessions.get(name)).and_then(|session| {
        session.steps.send(step).ok()?;
        // A panic in a commit is not a definite failure.
        or_exit("table", session.results.recv().map_err(Into::into))
    }))
}

fn serve(host: &Host, steps: &Receiver<Value>, results: &Sender<Option<Value>>) -> Result<()> {
    let engine = host.engine.read().unwrap();
    let first = steps.recv()?;
    let mut transaction = begin(engine.as_deref().unwrap(), &first)?;
    let mut next = Some(first);
    while let Some(step) = next.take().or_else(|| steps.recv().ok()) {
        match step["f"].as_str() {
            Some("commit") => return Ok(results.send(transaction.commit()?.then_some(Value::Null))?),
            Some("rollback") => {
                drop(transaction);
                return Ok(results.send(Some(Value::Null))?);
            }
            Some("fetch") => results.send(None)?,
            // Any other step of its transaction ends a cursor.
            Some("open") => transaction.with_cursor(&range(&step)?, &mut |cursor| {
                results.send(Some(fetch(cursor, None, &step["limit"])?))?;
                for later in steps {
                    if later["f"] != "fetch" || later["cursor"] != step["cursor"] {
                        next = Some(later);
                        break;
                    }
                    results.send(Some(fetch(cursor, bytes(&later["seek"]).ok(), &later["limit"])?))?;
                }
                Ok(())
            })?,
            _ => results.send(Some(apply(&mut *transaction, &step)?))?,
        }
    }
    Ok(())
}

fn begin<'a>(engine: &'a dyn Engine, step: &Value) -> Result<Box<dyn Transaction + 'a>> {
    match step["f"].as_str() {
        Some("begin" | "write") => engine.begin(true),
        _ => engine.reader(variant(step).is_multiple_of(3)),
    }
}

fn apply(transaction: &mut dyn Transaction, step: &Value) -> Result<Value> {
    match step["f"].as_str() {
        Some("get") => return read(transaction, bytes(&step["key"])?),
        Some("scan") => return scan(transaction, &range(step)?, &step["limit"]),
        Some("write") => {
            for change in step["changes"].as_array().ok_or("'changes' is not a list")? {
                write(transaction, bytes(&change[0])?, &change[1])?;
            }
        }
        Some("savepoint") => transaction.savepoint()?,
        Some("undo") => transaction.undo()?,
        Some("begin") => {}
        _ => return Err(format!("unknown step {}", step["f"]).into()),
    }
    Ok(Value::Null)
}

fn variant(step: &Value) -> u64 {
    step["variant"].as_u64().unwrap_or(0)
}

fn range(step: &Value) -> Result<Range<'_>> {
    let inclusive = variant(step) % 2 == 1;
    Ok(Range {
        start: bytes(&step["start"])?,
        end: bytes(&step[if inclusive { "last" } else { "end" }])?,
        inclusive,
        descending: step["descending"] == true,
    })
}
