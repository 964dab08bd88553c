//! End-to-end tests of external systems: system files, `perjury try`, fault injection and verdicts.

mod basics;
mod containers;
mod credentials;
mod files;
mod kinds;
mod known;
mod library;
mod limits;
mod logs;
mod own_checks;
mod own_faults;
mod ownership;
mod regressions;
mod restarts;
mod search;
pub mod store;
mod system;
mod try_system;
mod unchanged;
mod verdicts;

tests! {
    ..basics::tests();
    ..containers::tests();
    ..credentials::tests();
    ..files::tests();
    ..known::tests();
    ..library::tests();
    ..limits::tests();
    ..logs::tests();
    ..own_checks::tests();
    ..own_faults::tests();
    ..ownership::tests();
    ..regressions::tests();
    ..restarts::tests();
    ..search::tests();
    ..try_system::tests();
    ..unchanged::tests();
    ..verdicts::tests();
}
