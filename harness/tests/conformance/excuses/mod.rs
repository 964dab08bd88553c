//! For each excuse, a correct store that needs it and a bug that it must not hide.

use libtest_mimic::Trial;

pub fn trials() -> Vec<Trial> {
    Vec::new()
}
