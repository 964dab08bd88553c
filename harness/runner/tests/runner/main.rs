//! The runner against environments in virtual time.

mod comparison;
mod convergence;
mod durable;
mod external;
mod followers;
mod fresh_keys;
mod hostile;
mod prefix;
mod recovery;
mod resume;
mod scenario;
#[path = "../../../../checker/tests/suite/size.rs"]
mod size;
mod toy;
mod traffic;
mod whole;
