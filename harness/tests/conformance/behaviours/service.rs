//! The service of `examples/models`, with the files of that example.

use serde_json::{Map, Value, json};

use super::support::{argument, count, sleep};
use crate::conformance::scripted::{Call, Response, Scripted};

/// An example's model and requests, on two nodes that respond with this function.
pub fn example(name: &str, respond: impl Fn(&Call<'_>) -> Response + Send + Sync + 'static) -> Scripted {
    let path = format!("{}/../examples/models/{name}.toml", env!("CARGO_MANIFEST_DIR"));
    let text = std::fs::read_to_string(path).expect("an example");
    let (tables, _) = text.split_once("[node]").expect("nodes");
    let mut store = Scripted::new(respond);
    store.file = format!("{tables}[node]\ncount = 2\nstart = 'NODE'\nfailover = 'never'\n");
    store
}

pub fn serve(call: &Call<'_>) -> Response {
    handle(call, false)
}

/// There is no lock between reading an object and writing it.
pub fn race(call: &Call<'_>) -> Response {
    handle(call, true)
}

/// `POST /objects` stores its body and returns an ID, and `POST /objects/ID/OPERATION` changes the object.
fn handle(call: &Call<'_>, has_race: bool) -> Response {
    let body: Value = serde_json::from_str(&call.message.body).unwrap_or_default();
    let new_id = format!("id-{}", count(call.node, "id"));
    if call.key.is_empty() {
        call.node.data().insert(new_id.clone(), body);
        return Some((201, json!({"id": new_id})));
    }
    let Some(mut object) = call.node.data().get(call.key).cloned() else {
        return Some((404, json!({"detail": "no such object"})));
    };
    let Value::String(operation) = argument(call) else {
        return Some((200, object));
    };
    let Some(result) = change(object.as_object_mut()?, &operation, &body, new_id) else {
        return Some((409, json!({"detail": "not possible"})));
    };
    if has_race {
        sleep(60);
    }
    call.node.data().insert(call.key.to_owned(), object);
    Some((200, json!({"result": result})))
}

/// Returns `None` to refuse the operation.
fn change(object: &mut Map<String, Value>, operation: &str, body: &Value, new_id: String) -> Option<Value> {
    let (text, n) = (|name: &str| body[name].as_str(), body["n"].as_i64());
    match operation {
        "add" => add(object, text("name")?, n?)?,
        "take" => add(object, text("name")?, -n?)?,
        "transfer" => add(object, text("source")?, -n?).and(add(object, text("target")?, n?))?,
        "book" => {
            add(object, "seats", -n?)?;
            object["bookings"][&new_id] = n.into();
            return Some(new_id.into());
        }
        "cancel" => {
            let seats = object["bookings"].as_object_mut()?.remove(text("booking")?)?;
            add(object, "seats", seats.as_i64()?)?;
        }
        "register" => {
            let names = object["names"].as_array_mut()?;
            (!names.contains(&body["name"])).then(|| names.push(body["name"].clone()))?;
        }
        "put" if body["version"] == object["version"] => {
            object["value"] = body["value"].clone();
            add(object, "version", 1)?;
        }
        "enqueue" if object["capacity"] != object["items"].as_array()?.len() => {
            object["items"].as_array_mut()?.push(body["value"].clone());
        }
        "dequeue" => {
            let items = object["items"].as_array_mut()?;
            return Some(json!((!items.is_empty()).then(|| items.remove(0))));
        }
        "hset" => object.extend(body.as_object()?.clone()),
        "hdel" => drop(object.remove(text("field")?)),
        _ => return None,
    }
    Some(Value::Null)
}

/// A field cannot become negative.
fn add(object: &mut Map<String, Value>, name: &str, n: i64) -> Option<()> {
    let sum = object[name].as_i64()? + n;
    (sum >= 0).then(|| object[name] = sum.into())
}
