//! The runner against environments in virtual time.

mod external;
mod hostile;
mod toy;
mod whole;
