//! The client API of the nodes: HTTP/1.1 with JSON, usable with curl.
//!
//! | request | body | effect |
//! |---|---|---|
//! | `GET /kv/{key}` | | reads |
//! | `PUT /kv/{key}` | a value | writes |
//! | `POST /kv/{key}/cas` | `{"expected":1,"new":2}` | writes if the value is what is expected; `null` is an absent key |
//! | `DELETE /kv/{key}` | | deletes |
//! | `POST /txn` | `[["read","x"],["write","x",1],["append","l",2],["add","n",3]]` | runs an atomic transaction |
//! | `GET /status` | | returns the node's status |
//! | `POST /members` | `{"join":4}`, `{"learn":4}`, `{"leave":2}`, `{"replace":{"leaves":2,"joins":4}}` | changes the members |
//! | `POST /leadership` | `{"to":3}` or `{}` | transfers leadership |
//!
//! A value is JSON: `null`, an integer, a string, or a list of values. The headers `perjury-client` and `perjury-sequence`,
//! given together, make a request safe to retry. In a quorum system, `?w=2&r=2` sets how many replicas must store a write or
//! answer a read, and the response's `quorum` names those that did. If responses have a `position`, `?seen=` with the highest
//! one gives the client monotonic reads.
//!
//! | status | meaning |
//! |---|---|
//! | 200 | done: `{"value":7,"version":12,"node":1,"term":3}` |
//! | 400 | invalid request; definitely failed |
//! | 409 | comparison failed: `{"error":"precondition-failed","observed":5,…}`; definitely failed |
//! | 503 | not the leader: `{"error":"not-leader","leader":2,…}`; definitely failed |
//! | 504 | timed out; indeterminate, and may still take effect later |

pub mod answer;
pub mod client;
pub mod json;
pub mod request;
pub mod status;

/// The header that names a session's client.
pub const CLIENT_HEADER: &str = "perjury-client";

/// The header with a request's sequence number in its session.
pub const SEQUENCE_HEADER: &str = "perjury-sequence";
