//! View changes (Castro and Liskov 2002, §4.5).

/// Whether a view-change message reports a prepared batch: from any earlier view, since it may be committed.
pub fn reports_prepared(prepared_in: u64, new_view: u64) -> bool {
    prepared_in < new_view
}

/// Whether a replica recovers its prepared batches after a restart. It must, or it would deny its commits like a
/// Byzantine node.
pub fn recovers_prepared() -> bool {
    true
}

/// Whether a backup enters a view: only if the view-change messages in the certificate are authentic.
pub fn accepts_certificate(authentic: bool) -> bool {
    authentic
}
