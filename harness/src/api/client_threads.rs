//! Runs a [`Client`] as the driver of a cluster, with a thread for each concurrent client or shared connection.

use std::cell::Cell;
use std::collections::hash_map::Entry;
use std::collections::{BTreeMap, HashMap};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;
use std::{fmt, io};

use perjury_checker::{Function, Value};
use perjury_clients::message::{self, CONNECTION_REFUSED, PRECONDITION, Request};
use perjury_external::driver::Hello;
use perjury_external::driver::{DriverOutput, EmbeddedDriver, OnOutput, SendRequest};
use perjury_workloads::Call;
use perjury_workloads::lock::{ACQUIRE, RELEASE};
use tokio::sync::Mutex;
use tokio::sync::mpsc::{self, UnboundedSender};
use tokio::task::{LocalSet, spawn_local};
use tokio::time::{Instant, timeout_at};

use super::client::{Client, ClientError, Node};
use super::operation::{Operation, Response};

/// Makes another handle of a connection, if several clients share it.
type Share<C> = Option<fn(&<C as Client>::Connection) -> <C as Client>::Connection>;

/// A thread's open connection to one node.
type Slot<C> = Rc<Mutex<Option<<C as Client>::Connection>>>;

pub struct ClientThreads<C: Client> {
    client: Arc<C>,
    share: Share<C>,
}

impl<C: Client> ClientThreads<C> {
    pub fn new(client: C) -> Self {
        ClientThreads {
            client: Arc::new(client),
            share: None,
        }
    }

    pub fn multiplexed(client: C) -> Self
    where
        C::Connection: Clone,
    {
        ClientThreads {
            share: Some(Clone::clone),
            ..Self::new(client)
        }
    }
}

impl<C: Client> fmt::Debug for ClientThreads<C> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(std::any::type_name::<C>())
    }
}

struct Job {
    id: u64,
    node: Node,
    operation: Operation,
    is_modelled: bool,
    deadline: Instant,
}

impl<C: Client> EmbeddedDriver for ClientThreads<C> {
    fn can_pipeline(&self) -> bool {
        self.share.is_some()
    }

    fn start(&self, hello: &Hello, hear: OnOutput) -> SendRequest {
        let (client, share, nodes) = (Arc::clone(&self.client), self.share, hello.nodes.clone());
        let mut threads = HashMap::new();
        Box::new(move |request| {
            let (index, share) = match request.connection {
                Some(number) if share.is_some() => (number, share),
                _ => (request.client, None),
            };
            let jobs = match threads.entry((index, share.is_some())) {
                Entry::Occupied(entry) => entry.into_mut(),
                Entry::Vacant(entry) => {
                    match spawn_thread(index, Arc::clone(&client), share, Arc::clone(&hear)) {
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
    let is_modelled = request.args.is_some();
    let f = match is_modelled {
        true => Function::Other(request.f.into()),
        false => Function::from(request.f.as_str()),
    };
    let key = match request.object {
        serde_json::Value::Null => request.key,
        serde_json::Value::String(id) => id,
        other => other.to_string(),
    };
    let value = match f {
        Function::Cas => serde_json::Value::from([request.old, request.new]),
        _ => request.value,
    };
    let call = Call {
        f,
        key: key.into(),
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
        is_modelled,
        deadline: Instant::now() + Duration::from_millis(request.timeout_ms),
    })
}

/// The thread ends when the sender is dropped. Nobody joins it, since it may be stuck in a blocking call.
fn spawn_thread<C: Client>(
    index: usize,
    client: Arc<C>,
    share: Share<C>,
    hear: OnOutput,
) -> io::Result<UnboundedSender<Job>> {
    let (sender, mut jobs) = mpsc::unbounded_channel::<Job>();
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    let serve = move || {
        // A connection may need the runtime to close.
        let _context = runtime.enter();
        LocalSet::new().block_on(&runtime, async {
            let mut slots: HashMap<String, Slot<C>> = HashMap::new();
            while let Some(job) = jobs.recv().await {
                let (slot, hear) = (slots.entry(job.node.name.clone()).or_default(), Arc::clone(&hear));
                // A task of its own, so that a panic is reported instead of ending the thread.
                let task = spawn_local(perform(Arc::clone(&client), Rc::clone(slot), share, job));
                let report = async move {
                    hear(match task.await {
                        Ok(Ok(response)) => DriverOutput::Answer(response),
                        Ok(Err(mistake)) => DriverOutput::Silent(mistake),
                        Err(panic) => DriverOutput::Silent(panic.to_string()),
                    });
                };
                match share {
                    Some(_) => drop(spawn_local(report)),
                    None => report.await,
                }
            }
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
    slot: Slot<C>,
    share: Share<C>,
    Job {
        id,
        node,
        operation,
        is_modelled,
        deadline,
    }: Job,
) -> Result<message::Response, String> {
    // An error of the user's client may or may not be a response.
    let responded = Cell::new(None);
    let attempt = async {
        let mut kept = slot.lock().await;
        let mut connection = match kept.take() {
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
        *kept = share.map(|share| share(&connection));
        drop(kept);
        let response = match timeout_at(deadline, client.invoke(&mut connection, operation.clone())).await {
            Ok(result) => result.unwrap_or_else(|error| Response::Unknown(error.to_string())),
            Err(_) => {
                responded.set(Some(false));
                Response::Unknown("timeout".to_owned())
            }
        };
        // The slot is locked only while another client replaces the connection.
        match (
            slot.try_lock(),
            matches!(response, Response::Ok(_) | Response::Mismatch),
        ) {
            (Ok(mut kept), false) => *kept = None,
            (Ok(mut kept), true) if share.is_none() => *kept = Some(connection),
            _ => {}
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
        Response::Mismatch if is_modelled || may_mismatch(&operation) => {
            answer.fail = Some(PRECONDITION.to_owned())
        }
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
