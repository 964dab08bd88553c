//! Particular behaviours of stores, each with the result that it must get.

use libtest_mimic::Trial;

use crate::scripted::Scripted;

pub fn trials() -> Vec<Trial> {
    vec![Trial::test("simulated::a_correct_store_survives_a_kill", || {
        Scripted::new(|call| call.execute())
            .kill(500, &["n1"])
            .run()?
            .expect(0, &["1 fault"]);
        Ok(())
    })]
}
