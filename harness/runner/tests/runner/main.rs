//! The runner against environments in virtual time.

mod convergence;
mod external;
mod followers;
mod fresh_keys;
mod hostile;
mod recovery;
mod scenario;
#[path = "../../../../checker/tests/suite/size.rs"]
mod size;
mod toy;
mod traffic;
mod whole;
