//! The runner against environments in virtual time.

mod external;
mod hostile;
mod recovery;
mod toy;
mod whole;
