//! The rules of services that are called at least once and in any order.

/// Does a service take back what it was never asked for, if it is told what that was? No (Seata, empty rollback).
pub fn takes_back_what_it_never_did(told_what: bool) -> bool {
    let _ = told_what;
    false
}

/// Does a service that is told to take back what it never did refuse to do it from then on? Yes: the request may still be
/// under way (Seata, suspension; #3997).
pub fn bars() -> bool {
    true
}

/// Is the money frozen that a transaction needs? Yes: others may spend only what is left (Helland 2007, tentative
/// operations; Seata).
pub fn freezes() -> bool {
    true
}

/// Is it one record what becomes of the rows, and that it is done? Yes: between two a crash could come, and it would be done
/// again (Seata #6374, #3997).
pub fn fence_is_atomic() -> bool {
    true
}
