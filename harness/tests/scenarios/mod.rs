//! Runs the `perjury` program as its users do: correct systems must pass, and bugs must be detected.

mod broker;
mod bundled;
mod clients;
mod commands;
mod connecting;
mod everyday;
mod failpoints;
mod fresh_keys;
mod hunts;
mod losses;
mod models;
mod one_mount;
mod ranges;
mod restart_library;
mod restart_site;

use crate::framework::row::Row;
use crate::size::size;

tests! {
    ..clients::tests();
    ..ranges::tests();
    ..everyday::tests();
    ..losses::tests();
    ..models::tests();
    ..connecting::tests();
    ..rows(size(2, usize::MAX)).map(|row| row.into_test(module_path!()));
    ..fresh_keys::tests();
    ..restart_site::tests();
    ..restart_library::tests();
    ..hunts::tests();
    ..one_mount::tests();
    ..commands::tests();
}

/// The table of runs, with at most this many of the example models.
pub fn rows(models: usize) -> impl Iterator<Item = Row> {
    bundled::rows()
        .chain(broker::rows())
        .chain(failpoints::rows())
        .chain(clients::rows())
        .chain(models::rows().take(models))
}
