//! Transactions and the integrity check, on any engine. Values are stored as JSON.

use std::time::Duration;

use serde_json::{Value, json};

use crate::engine::{Cursor, Engine, Range, Result, Transaction};

/// Runs `{"steps": […], "abort": false, "pause_ms": 0}`. Returns the results of the reads, or `None` after a conflict.
pub fn transact(engine: &dyn Engine, request: &Value) -> Result<Option<Value>> {
    let steps = request["steps"].as_array().ok_or("'steps' is not a list")?;
    let pause = Duration::from_secs_f64(request["pause_ms"].as_f64().unwrap_or(0.0) / 1000.0);
    let mut transaction = engine.begin(steps.iter().any(|step| step[0] != "r" && step[0] != "scan"))?;
    let mut results = Vec::new();
    for step in steps {
        results.extend(apply(&mut *transaction, step)?);
        std::thread::sleep(pause / steps.len() as u32);
    }
    if request["abort"] != true && !transaction.commit()? {
        return Ok(None);
    }
    Ok(Some(if results.len() == 1 {
        results.remove(0)
    } else {
        results.into()
    }))
}

/// Besides Perjury's steps, there are `["cas", key, new, old]` and `["scan", prefix]`. Writing null deletes.
fn apply(transaction: &mut dyn Transaction, step: &Value) -> Result<Option<Value>> {
    if let Some([start, end, limit, descending]) = step[1].as_array().map(Vec::as_slice) {
        let (start, end) = (bytes(start)?, bytes(end)?);
        if step[0] == "delete_range" {
            return transaction.delete_range(start, end).map(|()| None);
        }
        let range = Range {
            start,
            end,
            inclusive: false,
            descending: descending == true,
        };
        return scan(transaction, &range, limit).map(Some);
    }
    let key = bytes(&step[1])?;
    let read = || read(transaction, key);
    let new = match step[0].as_str() {
        Some("r") => return read().map(Some),
        Some("scan") => {
            let entries = transaction.scan(key, &[key, b"\xff"].concat())?;
            return Ok(Some(entries.iter().map(|(_, bytes)| decode(bytes)).collect()));
        }
        Some("cas") if read()? != step[3] => return Ok(Some(json!(false))),
        Some("w" | "cas" | "delete") => step[2].clone(),
        Some("append") => read()?
            .as_array()
            .into_iter()
            .flatten()
            .chain([&step[2]])
            .cloned()
            .collect(),
        Some("add") => {
            json!(read()?.as_i64().unwrap_or(0) + step[2].as_i64().ok_or("the amount is not an integer")?)
        }
        _ => return Err(format!("unknown step {}", step[0]).into()),
    };
    write(transaction, key, &new)?;
    Ok((step[0] == "cas").then_some(json!(true)))
}

pub fn bytes(key: &Value) -> Result<&[u8]> {
    Ok(key.as_str().ok_or("the key is not a string")?.as_bytes())
}

pub fn read(transaction: &dyn Transaction, key: &[u8]) -> Result<Value> {
    Ok(transaction.get(key)?.map_or(Value::Null, |bytes| decode(&bytes)))
}

pub fn write(transaction: &mut dyn Transaction, key: &[u8], value: &Value) -> Result<()> {
    transaction.put(key, (!value.is_null()).then_some(value.to_string().as_bytes()))
}

pub fn scan(transaction: &dyn Transaction, range: &Range, limit: &Value) -> Result<Value> {
    let mut pairs = Value::Null;
    transaction.with_cursor(range, &mut |cursor| {
        fetch(cursor, None, limit).map(|found| pairs = found)
    })?;
    Ok(pairs)
}

/// The next `[key, value]` pairs, or all of them if the limit is null.
pub fn fetch(cursor: Cursor, mut seek: Option<&[u8]>, limit: &Value) -> Result<Value> {
    (0..limit.as_u64().unwrap_or(u64::MAX))
        .map_while(|_| cursor(seek.take()).transpose())
        .map(|entry| entry.map(|(key, value)| json!([String::from_utf8_lossy(&key), decode(&value)])))
        .collect()
}

/// A damaged value reaches the checker as a string that nobody wrote.
fn decode(bytes: &[u8]) -> Value {
    serde_json::from_slice(bytes).unwrap_or_else(|error| json!(format!("damaged: {error}")))
}

/// Compares a full scan with point reads of the same snapshot, and then runs the engine's own check.
pub fn find_damage(engine: &dyn Engine) -> Result<Vec<String>> {
    let mut damage = Vec::new();
    let transaction = engine.begin(false)?;
    let entries = transaction.scan(b"\0", b"\xff")?;
    if !entries.is_sorted_by(|a, b| a.0 < b.0) {
        damage.push("the scan is out of order".into());
    }
    for (key, value) in entries {
        if serde_json::from_slice::<Value>(&value).is_err() {
            damage.push(format!("the value of {} is not JSON", key.escape_ascii()));
        } else if transaction.get(&key)? != Some(value) {
            damage.push(format!("the scan and a read of {} differ", key.escape_ascii()));
        }
    }
    drop(transaction);
    if !engine.is_intact()? {
        damage.push("the engine's own check failed".into());
    }
    Ok(damage)
}
