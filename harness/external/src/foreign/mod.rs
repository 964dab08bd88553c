//! Systems that we did not write: described in a file, asked through drivers.

pub mod description;
pub mod driver;
pub mod environment;
pub mod examine;
pub mod failed_writes;
pub mod layout;
pub mod protocol;
pub mod systems;
