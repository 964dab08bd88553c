//! Node to node: one-way messages in frames over TCP.
//!
//! ```text
//! ┌───────────┬─────────────┬───────────┬──────────────────┐
//! │ len   u32 │ version  u8 │ from  u16 │ message, postcard│   little-endian; len counts what follows it
//! └───────────┴─────────────┴───────────┴──────────────────┘
//! ```
//!
//! Each node connects to every other and only writes on that connection; it reads on those that others make. Frames are
//! self-contained, so that a proxy between two nodes can drop, delay, duplicate and reorder frames.
//!
//! For systems that need FIFO channels the version is 2, and the message is followed by a stamp of three u64 (see
//! [`super::channel`]); a greeting frame has the byte 255 in place of a message, and no message starts with that byte.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use perjury_systems::replica::NodeId;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Notify;

use super::channel::{STAMP_BYTES, Stamp};

/// Bytes of a frame before the message.
pub const FRAME_HEADER_BYTES: usize = 7;

/// The version of a frame without a stamp.
pub const FRAME_VERSION: u8 = 1;

/// The version of the layout in which a stamp follows the message.
const STAMPED_VERSION: u8 = 2;

/// Replaces the message in a greeting frame.
const GREETING: u8 = u8::MAX;

/// The longest frame; a longer length field ends the connection.
pub const MAX_FRAME_BYTES: usize = 64 << 20;

/// The maximum backlog for a receiver that does not read. Further messages are dropped, as a network would drop
/// them.
const MAX_QUEUE_BYTES: usize = 16 << 20;

const FIRST_BACK_OFF: Duration = Duration::from_millis(5);
const LONGEST_BACK_OFF: Duration = Duration::from_millis(200);

/// The contents of a frame.
pub(super) struct Frame<M> {
    /// The sender.
    pub from: NodeId,
    /// The message; `None` in a greeting.
    pub message: Option<M>,
    /// The position in its FIFO channel, if the system uses channels.
    pub stamp: Option<Stamp>,
}

/// The queues to all other nodes.
pub(super) struct Peers {
    me: NodeId,
    queues: BTreeMap<NodeId, Queue>,
}

struct Queue {
    shared: Arc<SharedQueue>,
    /// Frames queued in the current turn.
    fresh: Vec<u8>,
}

#[derive(Default)]
struct SharedQueue {
    waiting: Mutex<Vec<u8>>,
    has_frames: Notify,
}

impl Peers {
    /// Begins to connect to `addresses`.
    pub fn start(me: NodeId, addresses: &BTreeMap<NodeId, SocketAddr>) -> Self {
        let queues = addresses
            .iter()
            .map(|(&node, &address)| {
                let shared = Arc::new(SharedQueue::default());
                tokio::spawn(deliver(address, Arc::clone(&shared)));
                (
                    node,
                    Queue {
                        shared,
                        fresh: Vec::new(),
                    },
                )
            })
            .collect();
        Peers { me, queues }
    }

    /// Whether there is such a peer.
    pub fn has_peer(&self, peer: NodeId) -> bool {
        self.queues.contains_key(&peer)
    }

    /// Queues a message, with its stamp if it uses a channel. [`Peers::flush`] sends it.
    pub fn send(&mut self, to: NodeId, message: &impl Serialize, stamp: Option<Stamp>) {
        self.enqueue_frame(to, stamp, |buffer| {
            postcard::to_extend(message, buffer).expect("a message can be encoded into memory")
        });
    }

    /// Sends a peer the stamp of this end of the channel.
    pub fn greet_peer(&mut self, to: NodeId, stamp: Stamp) {
        self.enqueue_frame(to, Some(stamp), |mut buffer| {
            buffer.push(GREETING);
            buffer
        });
    }

    fn enqueue_frame(&mut self, to: NodeId, stamp: Option<Stamp>, encode: impl FnOnce(Vec<u8>) -> Vec<u8>) {
        let Some(queue) = self.queues.get_mut(&to) else {
            return;
        };
        let begin = queue.fresh.len();
        queue.fresh.extend_from_slice(&[0; 4]);
        queue.fresh.push(if stamp.is_some() {
            STAMPED_VERSION
        } else {
            FRAME_VERSION
        });
        queue.fresh.extend_from_slice(&self.me.0.to_le_bytes());
        queue.fresh = encode(std::mem::take(&mut queue.fresh));
        if let Some(stamp) = stamp {
            queue.fresh.extend_from_slice(&stamp.encode());
        }
        let length = queue.fresh.len() - begin - 4;
        if length > MAX_FRAME_BYTES {
            super::log(&format!("dropped a message for {to}: {length} bytes is too long"));
            queue.fresh.truncate(begin);
            return;
        }
        queue.fresh[begin..begin + 4].copy_from_slice(&(length as u32).to_le_bytes());
    }

    /// Sends all queued messages.
    pub fn flush(&mut self) {
        for queue in self.queues.values_mut().filter(|queue| !queue.fresh.is_empty()) {
            let mut waiting = queue
                .shared
                .waiting
                .lock()
                .unwrap_or_else(PoisonError::into_inner);
            if waiting.is_empty() {
                std::mem::swap(&mut *waiting, &mut queue.fresh);
            } else if waiting.len() + queue.fresh.len() <= MAX_QUEUE_BYTES {
                waiting.extend_from_slice(&queue.fresh);
            }
            drop(waiting);
            queue.fresh.clear();
            queue.shared.has_frames.notify_one();
        }
    }
}

/// Writes queued frames to one peer, reconnecting as needed.
async fn deliver(address: SocketAddr, shared: Arc<SharedQueue>) {
    let mut back_off = FIRST_BACK_OFF;
    let mut batch = Vec::new();
    loop {
        let Ok(mut stream) = TcpStream::connect(address).await else {
            tokio::time::sleep(back_off).await;
            back_off = (back_off * 2).min(LONGEST_BACK_OFF);
            continue;
        };
        back_off = FIRST_BACK_OFF;
        // Nagle's algorithm would delay small messages.
        let _ = stream.set_nodelay(true);
        loop {
            batch.clear();
            std::mem::swap(
                &mut *shared.waiting.lock().unwrap_or_else(PoisonError::into_inner),
                &mut batch,
            );
            if batch.is_empty() {
                shared.has_frames.notified().await;
                continue;
            }
            // A partly written batch is lost with the connection, like dropped packets.
            if stream.write_all(&batch).await.is_err() {
                break;
            }
        }
    }
}

/// Accepts connections from peers, and passes their frames to `on_frame` until it returns false.
pub(super) async fn listen<M, F>(listener: TcpListener, on_frame: F)
where
    M: DeserializeOwned + Send + 'static,
    F: Fn(Frame<M>) -> bool + Clone + Send + 'static,
{
    loop {
        match listener.accept().await {
            Ok((stream, _)) => {
                let on_frame = on_frame.clone();
                tokio::spawn(async move {
                    if let Err(error) = receive::<M, F>(stream, on_frame).await {
                        super::log(&format!("a connection from another node ended: {error}"));
                    }
                });
            }
            // Probably out of file descriptors, so back off instead of spinning.
            Err(_) => tokio::time::sleep(FIRST_BACK_OFF).await,
        }
    }
}

async fn receive<M, F>(mut stream: TcpStream, on_frame: F) -> io::Result<()>
where
    M: DeserializeOwned,
    F: Fn(Frame<M>) -> bool,
{
    let bad = |what: &str| io::Error::new(io::ErrorKind::InvalidData, what);
    let mut buffer = Vec::with_capacity(64 << 10);
    loop {
        if stream.read_buf(&mut buffer).await? == 0 {
            return Ok(());
        }
        let mut rest = &buffer[..];
        while let Some((length, after)) = rest.split_first_chunk::<4>() {
            let length = u32::from_le_bytes(*length) as usize;
            if !(FRAME_HEADER_BYTES - 4..=MAX_FRAME_BYTES).contains(&length) {
                return Err(bad("a frame's length is out of bounds"));
            }
            if after.len() < length {
                break;
            }
            let (frame, next) = after.split_at(length);
            let (content, stamp) = match frame[0] {
                FRAME_VERSION => (&frame[3..], None),
                STAMPED_VERSION => {
                    let (content, stamp) = frame[3..]
                        .split_last_chunk::<STAMP_BYTES>()
                        .ok_or_else(|| bad("a frame has no stamp"))?;
                    (content, Some(Stamp::decode(stamp)))
                }
                _ => return Err(bad("a frame has an unsupported version")),
            };
            let from = NodeId(u16::from_le_bytes([frame[1], frame[2]]));
            let message = match content {
                [GREETING] => None,
                bytes => Some(postcard::from_bytes(bytes).map_err(|_| bad("a message cannot be decoded"))?),
            };
            let frame = Frame { from, message, stamp };
            if !on_frame(frame) {
                return Ok(());
            }
            rest = next;
        }
        let used = buffer.len() - rest.len();
        buffer.drain(..used);
    }
}
