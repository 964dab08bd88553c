//! Runs a [`Client`] as the driver of a cluster, with a thread for each concurrent client.

use std::cell::{Cell, RefCell};
use std::collections::hash_map::Entry;
use std::collections::{BTreeMap, HashMap};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;
use std::{fmt, io};

use perjury_checker::{Function, Value};
use perjury_external::system_file::driver::message::{
    self, CONNECTION_REFUSED, Hello, PRECONDITION, Request,
};
use perjury_external::system_file::driver::{DriverOutput, EmbeddedDriver, OnOutput, SendRequest};
use perjury_workloads::Call;
use perjury_workloads::lock::{ACQUIRE, RELEASE};
use tokio::sync::mpsc::{self, UnboundedSender};
use tokio::task::{LocalSet, spawn_local};
use tokio::time::{Instant, timeout_at};

use super::client::{Client, ClientError, Node};
use super::operation::{Operation, Response};

pub struct ClientThreads<C>(pub Arc<C>);

impl<C> fmt::Debug for ClientThreads<C> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(std::any::type_name::<C>())
    }
}

struct Job {
    id: u64,
    node: Node,
    operation: Operation,
    deadline: Instant,
}

impl<C: Client> EmbeddedDriver for ClientThreads<C> {
    fn start(&self, hello: &Hello, hear: OnOutput) -> SendRequest {
        let (client, nodes) = (Arc::clone(&self.0), hello.nodes.clone());
        let mut threads = HashMap::new();
        Box::new(move |request| {
            let jobs = match threads.entry(request.client) {
                Entry::Occupied(entry) => entry.into_mut(),
                Entry::Vacant(entry) => {
                    match spawn_thread(request.client, Arc::clone(&client), Arc::clone(&hear)) {
                        Ok(jobs) => entry.insert(jobs),
                        Err(error) => {
                            hear(DriverOutput::Silent(format!("cannot start its thread: {error}")));
                            return Err(error);
                        }
                    }
                }
            };
            jobs.send(job_of(request, &nodes)?)
                .map_err(|_| io::ErrorKind::BrokenPipe.into())
        })
    }
}

fn job_of(request: Request, nodes: &BTreeMap<String, BTreeMap<String, String>>) -> io::Result<Job> {
    let f = Function::from(request.f.as_str());
    let value = match f {
        Function::Cas => serde_json::Value::from([request.old, request.new]),
        _ => request.value,
    };
    let call = Call {
        f,
        key: request.key.into(),
        value: serde_json::from_value(value)?,
    };
    let ports = nodes.get(&request.node).into_iter().flatten();
    let ports = ports.filter_map(|(name, address)| Some((name.clone(), address.parse().ok()?)));
    Ok(Job {
        id: request.id,
        node: Node {
            ports: ports.collect(),
            name: request.node,
        },
        operation: Operation::of_call(&call),
        deadline: Instant::now() + Duration::from_millis(request.timeout_ms),
    })
}

/// The thread ends when the sender is dropped. Nobody joins it, since it may be stuck in a blocking call.
fn spawn_thread<C: Client>(index: usize, client: Arc<C>, hear: OnOutput) -> io::Result<UnboundedSender<Job>> {
    let (sender, mut jobs) = mpsc::unbounded_channel::<Job>();
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    let serve = move || {
        let idle = Rc::new(RefCell::new(HashMap::new()));
        LocalSet::new().block_on(&runtime, async {
            while let Some(job) = jobs.recv().await {
                // A task of its own, so that a panic is reported instead of ending the thread.
                hear(
                    match spawn_local(perform(Arc::clone(&client), Rc::clone(&idle), job)).await {
                        Ok(Ok(response)) => DriverOutput::Answer(response),
                        Ok(Err(mistake)) => DriverOutput::Silent(mistake),
                        Err(panic) => DriverOutput::Silent(panic.to_string()),
                    },
                );
            }
            // A connection may need the runtime to close.
            idle.borrow_mut().clear();
        });
    };
    std::thread::Builder::new()
        .name(format!("client {index}"))
        .spawn(serve)?;
    Ok(sender)
}

/// Performs one operation. An error is a mistake in the client, not a failure of the system.
async fn perform<C: Client>(
    client: Arc<C>,
    idle: Rc<RefCell<HashMap<String, C::Connection>>>,
    Job {
        id,
        node,
        operation,
        deadline,
    }: Job,
) -> Result<message::Response, String> {
    // An error of the user's client may or may not be a response.
    let responded = Cell::new(None);
    let attempt = async {
        let kept = idle.borrow_mut().remove(&node.name);
        let mut connection = match kept {
            Some(connection) => connection,
            None => match timeout_at(deadline, client.connect(&node)).await {
                Ok(Ok(connection)) => connection,
                Ok(Err(error)) if !is_refused(&error) => {
                    return Response::Failed(format!("cannot connect: {error}"));
                }
                ended => {
                    responded.set(Some(false));
                    return Response::Failed(
                        if ended.is_ok() {
                            CONNECTION_REFUSED
                        } else {
                            "connect timeout"
                        }
                        .to_owned(),
                    );
                }
            },
        };
        let response = match timeout_at(deadline, client.invoke(&mut connection, operation.clone())).await {
            Ok(result) => result.unwrap_or_else(|error| Response::Unknown(error.to_string())),
            Err(_) => {
                responded.set(Some(false));
                Response::Unknown("timeout".to_owned())
            }
        };
        if matches!(response, Response::Ok(_) | Response::Mismatch) {
            idle.borrow_mut().insert(node.name.clone(), connection);
        }
        response
    };
    // A blocking call may have held up this request until it was recorded as timed out.
    let response = match Instant::now() < deadline {
        true => attempt.await,
        false => Response::Unknown("timeout".to_owned()),
    };
    let mut answer = message::Response {
        id,
        responded: responded.get(),
        ..Default::default()
    };
    match response {
        Response::Ok(result) => {
            let value: Value = operation.completion(result)?;
            (answer.ok, answer.value) = (
                true,
                serde_json::to_value(value).map_err(|error| error.to_string())?,
            );
        }
        Response::Mismatch if may_mismatch(&operation) => answer.fail = Some(PRECONDITION.to_owned()),
        Response::Mismatch => {
            return Err(format!(
                "it returned Mismatch for {operation:?}, which is no compare-and-set"
            ));
        }
        // The driver protocol reserves this word for a mismatch.
        Response::Failed(reason) if reason == PRECONDITION => answer.fail = Some(format!("failed: {reason}")),
        Response::Failed(reason) => answer.fail = Some(reason),
        Response::Unknown(reason) => answer.info = Some(reason),
    }
    Ok(answer)
}

fn may_mismatch(operation: &Operation) -> bool {
    match operation {
        Operation::Custom { name, .. } => name == ACQUIRE || name == RELEASE,
        other => matches!(other, Operation::Cas { .. }),
    }
}

fn is_refused(error: &ClientError) -> bool {
    error
        .downcast_ref::<io::Error>()
        .is_some_and(|error| error.kind() == io::ErrorKind::ConnectionRefused)
}
