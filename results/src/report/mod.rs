//! The HTML report: a single self-contained page.
//!
//! `page` collects the template's data, and each other module builds one section. Text from a history or a log is untrusted:
//! it is either escaped by the template library or embedded as JSON with its markup characters escaped.

mod agreement;
mod availability;
mod charts;
mod crash;
mod cycle;
mod events;
mod gossip;
pub mod hunt;
mod likelihood;
mod log_window;
mod logs;
mod lost_writes;
mod messages;
mod nodes;
mod page;
mod parts;
mod picture;
mod prose;
mod quorum;
mod scale;
pub mod store;
mod tables;
mod timeline;

pub use page::render;
pub(crate) use tables::verdict_rows;
