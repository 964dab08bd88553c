//! The store of `docs/guides/tokio.md`.

use std::time::Duration;

use perjury_sim::{AsyncContext, AsyncProtocol, NodeId, Operation, Response, Simulation, Store, Tokio};
use serde::{Deserialize, Serialize};
use tokio::sync::Mutex;

const SERVER: NodeId = NodeId(1);

#[derive(Clone, Debug, Serialize, Deserialize)]
enum Message {
    Read(Operation),
}

struct Node {
    cx: AsyncContext<Node>,
    store: Mutex<Store>,
}

impl AsyncProtocol for Node {
    type Message = Message;
    type Reply = Response;
    type Record = Operation;
    type Trace = ();

    async fn recover(records: Vec<Operation>, cx: AsyncContext<Self>) -> Self {
        let mut store = Store::default();
        for operation in &records {
            store.apply(operation);
        }
        let store = Mutex::new(store);
        Node { cx, store }
    }

    async fn on_request(&self, operation: Operation) -> Option<Response> {
        if self.cx.me() != SERVER {
            // The network may duplicate a message, which only a read tolerates.
            if !operation.is_read_only() {
                return Some(Response::redirect(Some(SERVER)));
            }
            let timeout = Duration::from_millis(200);
            return self.cx.call(SERVER, Message::Read(operation), timeout).await.ok();
        }
        let mut store = self.store.lock().await;
        if !operation.is_read_only() {
            self.cx.persist(operation.clone());
            if self.cx.setting("fsync") == Some("on") {
                self.cx.sync().await;
            }
        }
        Some(store.apply(&operation))
    }

    async fn on_message(&self, _: NodeId, Message::Read(read): Message) -> Option<Response> {
        self.on_request(read).await
    }
}

#[test]
fn a_write_needs_an_fsync() -> perjury_sim::Result<()> {
    let simulation = || Simulation::<Tokio<Node>>::new().nodes(2).seed(1).runs(20);
    simulation().set("fsync", "off").hunt()?.assert_invalid();
    simulation().set("fsync", "on").hunt()?.assert_valid();
    Ok(())
}
