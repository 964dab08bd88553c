//! Tests of OM(m) and SM(m). They are one program, so that it is linked once.

mod agreement;
mod rates;
#[path = "../../../../checker/tests/suite/size.rs"]
mod size;
