//! The rules of services that are called at least once and in any order.

/// Whether a service undoes an operation that it never executed, if the rollback describes it. It does not (Seata,
/// empty rollback).
pub fn takes_back_what_it_never_did(told_what: bool) -> bool {
    let _ = told_what;
    false
}

/// Whether a service rejects an operation that arrives after its rollback. It does, because the request may still be in
/// flight (Seata, suspension; #3997).
pub fn bars() -> bool {
    true
}

/// Whether the money that a transaction needs is reserved. It is, so others can spend only the rest (Helland 2007,
/// tentative operations; Seata).
pub fn freezes() -> bool {
    true
}

/// Whether the row changes and the completion marker are one record. They are, or a crash in between would cause the
/// changes to be applied again (Seata #6374, #3997).
pub fn fence_is_atomic() -> bool {
    true
}
