//! What every test of this program is made of: a name, its needs, and usually a sandbox.

/// Defines a module's `tests()`. Each group of functions follows its needs, and `..` adds other tests, such as those of a submodule.
macro_rules! tests {
    ($([$($need:expr),*]: $($test:ident),+;)* $(..$more:expr;)*) => {
        pub fn tests() -> Vec<$crate::framework::Test> {
            std::iter::empty::<$crate::framework::Test>()
                $(.chain({
                    #[allow(unused_imports, reason = "a group may have no needs")]
                    use $crate::framework::needs::Need::*;
                    let needs = [$($need),*];
                    [$(test!(stringify!($test), $test).needs(&needs)),+]
                }))*
                $(.chain($more))*
                .collect()
        }
    };
}

/// One `Test`, whose name begins with that of the calling module.
macro_rules! test {
    ($name:expr, $body:expr $(,)?) => {
        $crate::framework::Test::new(module_path!(), &$name, $body)
    };
}

pub mod needs;
pub mod plans;
pub mod rates;
pub mod row;
mod sandbox;
pub mod schedule;

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::RwLock;

use libtest_mimic::{Completion, Failed, Trial};

use needs::Need;
pub use sandbox::{Outcome, Running, Sandbox, clean_command, eventually, example, program};

/// The exit code of a usage error.
pub const USAGE: i32 = perjury_verdict::exit::USAGE as i32;

/// The exit code of a harness error.
pub const HARNESS: i32 = perjury_verdict::exit::HARNESS as i32;

const MAX_TRIES: usize = 3;

pub struct Test {
    pub name: String,
    /// It only computes, so it gets the processor time that the other tests leave.
    is_background: bool,
    /// It runs only with `--ignored`.
    is_manual: bool,
    needs: Vec<Need>,
    body: Box<dyn FnOnce() -> Result<(), Failed> + Send>,
}

impl Test {
    pub fn new<Form>(module: &str, name: &str, body: impl Body<Form>) -> Self {
        let (_, module) = module.split_once("::").expect("a module of this program");
        Test {
            name: format!("{module}::{name}"),
            is_background: false,
            is_manual: false,
            needs: Vec::new(),
            body: Box::new(|| body.run()),
        }
    }

    /// It is reported as ignored unless the machine meets these.
    pub fn needs(mut self, needs: &[Need]) -> Self {
        self.needs.extend(needs);
        self
    }

    pub fn in_background(mut self) -> Self {
        self.is_background = true;
        self
    }

    pub fn manual(mut self) -> Self {
        self.is_manual = true;
        self
    }

    fn run(self) -> Result<Completion, Failed> {
        if let Some(reason) = self.needs.iter().find_map(|need| need.check().err()) {
            return Ok(Completion::ignored_with(reason));
        }
        // A panic and the library's rerun command take the test's name from its thread.
        let thread = std::thread::Builder::new().name(self.name).spawn(self.body)?;
        let result = thread.join().unwrap_or_else(|panic| resume_unwind(panic));
        result.map(|()| Completion::Completed)
    }

    pub fn into_trial(self) -> Trial {
        let is_manual = self.is_manual;
        Trial::ignorable_test(self.name.clone(), || self.run()).with_ignored_flag(is_manual)
    }
}

/// Every running test shares this, unless it is being tried again.
static MACHINE: RwLock<()> = RwLock::new(());

/// A function that takes nothing or a [`Sandbox`], and fails by a panic or an error.
pub trait Body<Form>: Send + 'static {
    fn run(self) -> Result<(), Failed>;
}

impl<F: FnOnce() -> R + Send + 'static, R: TestResult> Body<fn() -> R> for F {
    fn run(self) -> Result<(), Failed> {
        let _lock = MACHINE.read();
        self().into_result()
    }
}

impl<F: Fn(&Sandbox) -> R + Send + 'static, R: TestResult> Body<fn(Sandbox) -> R> for F {
    fn run(self) -> Result<(), Failed> {
        in_sandbox(&|sandbox| self(sandbox).into_result())
    }
}

pub trait TestResult {
    fn into_result(self) -> Result<(), Failed>;
}

impl TestResult for () {
    fn into_result(self) -> Result<(), Failed> {
        Ok(())
    }
}

impl TestResult for Result<(), Failed> {
    fn into_result(self) -> Self {
        self
    }
}

/// Runs a test, which fails if it leaves a process behind.
///
/// On a busy machine, the right verdict may be unknown. The test then gets more tries, without the load of other tests.
fn in_sandbox(test: &dyn Fn(&Sandbox) -> Result<(), Failed>) -> Result<(), Failed> {
    let mut tries = 0;
    loop {
        let _lock = match tries {
            0 => (Some(MACHINE.read()), None),
            _ => (None, Some(MACHINE.write())),
        };
        tries += 1;
        let sandbox = Sandbox::new();
        match catch_unwind(AssertUnwindSafe(|| test(&sandbox))) {
            Ok(result) => return result.map(|()| sandbox.expect_no_processes()),
            Err(panic) if tries < MAX_TRIES && sandbox::is_unknown(&*panic) => {
                eprintln!("trying that again, alone")
            }
            Err(panic) => resume_unwind(panic),
        }
    }
}
