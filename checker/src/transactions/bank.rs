//! Accounts among which money is moved: together they hold the same at every instant.

use crate::history::{Event, EventKind, Function, History, Moment, Operation, Outcome, Value};
use crate::linearizability::{Proven, Watch};
use crate::verdict::{Finding, Verdict, Witness};
use crate::words;

/// The promises of a bank.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Bank {
    /// The total of all accounts; none for what the first read saw.
    pub total: Option<i64>,
    /// Whether an account may hold less than nothing.
    pub overdrafts: bool,
}

/// The total of all accounts, once a read has shown it.
#[derive(Clone, Copy, Debug)]
struct KnownTotal {
    accounts: usize,
    total: i64,
}

/// The result of a read of all accounts.
enum BalanceRead {
    Right,
    Wrong(String),
    /// It cannot be compared with the reads before.
    Other(String),
}

impl Bank {
    fn check_balances(self, known: &mut Option<KnownTotal>, balances: &[(&Value, i64)]) -> BalanceRead {
        let sum = balances
            .iter()
            .try_fold(0i64, |sum, (_, balance)| sum.checked_add(*balance));
        let Some(sum) = sum else {
            return BalanceRead::Other("The sum of the accounts does not fit in 64 bits.".to_owned());
        };
        let accounts = balances.len();
        let expected = known.get_or_insert(KnownTotal {
            accounts,
            total: self.total.unwrap_or(sum),
        });
        if expected.accounts != accounts {
            return BalanceRead::Other(format!(
                "Reads saw {} accounts, and {accounts} of them.",
                expected.accounts
            ));
        }
        if sum != expected.total {
            return BalanceRead::Wrong(format!(
                "Together the accounts hold {}, but this read saw {sum}.",
                expected.total
            ));
        }
        let mut overdrawn = balances
            .iter()
            .filter(|(_, balance)| *balance < 0 && !self.overdrafts);
        match overdrawn.next() {
            None => BalanceRead::Right,
            Some((account, balance)) => BalanceRead::Wrong(format!(
                "Account {} holds {balance}, which is less than nothing.",
                words::short_value(account)
            )),
        }
    }

    /// Checks every read of all accounts: `{account balance, …}` as Jepsen's tests have it, or a transaction of reads.
    pub fn check(&self, history: &History) -> Finding {
        let mut finding = Finding::new(
            "bank",
            Verdict::Unknown,
            "No read of the accounts succeeded.".to_owned(),
            "sums",
        )
        .with_evidence(history.operations.len() as u64, Vec::new());
        let mut known = None;
        let mut first: Option<&Operation> = None;
        let mut other = None;
        let (mut reads, mut wrong) = (0, 0);
        for operation in &history.operations {
            let completion = &operation.completion;
            let Some(balances) =
                read_balances(&operation.f, &completion.value).filter(|_| completion.outcome == Outcome::Ok)
            else {
                continue;
            };
            reads += 1;
            let earlier = *first.get_or_insert(operation);
            let problem = match self.check_balances(&mut known, &balances) {
                BalanceRead::Right => continue,
                BalanceRead::Wrong(problem) => problem,
                BalanceRead::Other(problem) => {
                    other.get_or_insert(problem);
                    continue;
                }
            };
            wrong += 1;
            if finding.witnesses.len() < 4 {
                // Where the total is known, nothing but the read itself is needed.
                let mut operations = vec![earlier.clone(), operation.clone()];
                operations.drain(..usize::from(self.total.is_some() || earlier.id == operation.id));
                let story = operations
                    .iter()
                    .map(words::describe_operation)
                    .chain([problem])
                    .collect();
                finding.witnesses.push(Witness {
                    key: None,
                    operations,
                    culprit: Some(operation.id),
                    story,
                    orders: Vec::new(),
                });
            }
        }
        if let Some(KnownTotal { accounts, total }) = known {
            (finding.verdict, finding.sentence) = match (wrong, other) {
                (0, None) => (
                    Verdict::Valid,
                    format!("{reads} reads saw the same total of {total} in {accounts} accounts."),
                ),
                (0, Some(problem)) => (Verdict::Unknown, problem),
                (wrong, _) => (
                    Verdict::Invalid,
                    format!("{wrong} of {reads} reads saw accounts that cannot be."),
                ),
            };
        }
        finding
    }

    /// Watches a history while it grows, for the first read that is wrong.
    pub fn watch(self) -> impl Watch {
        BankWatch {
            bank: self,
            known: None,
            proven: None,
        }
    }
}

#[derive(Debug)]
struct BankWatch {
    bank: Bank,
    known: Option<KnownTotal>,
    proven: Option<Proven>,
}

impl Watch for BankWatch {
    fn feed(&mut self, event: &Event) -> Option<&Proven> {
        if self.proven.is_none()
            && event.kind == EventKind::Ok
            && let Some(balances) = read_balances(&event.f, &event.value)
            && let BalanceRead::Wrong(_) = self.bank.check_balances(&mut self.known, &balances)
        {
            let at = Moment {
                index: event.index,
                time: event.time,
            };
            self.proven = Some(Proven { key: None, at });
        }
        self.proven.as_ref()
    }
}

/// The balances that a read saw.
fn read_balances<'a>(f: &Function, value: &'a Value) -> Option<Vec<(&'a Value, i64)>> {
    let Value::List(parts) = value else {
        return None;
    };
    let balance = |part: &Value| match part {
        Value::Int(balance) => Some(*balance),
        Value::Nil => Some(0),
        _ => None,
    };
    let all = parts.iter().map(|part| {
        let Value::List(words) = part else { return None };
        match (f, &words[..]) {
            (Function::Read, [account, amount]) => Some((account, balance(amount)?)),
            (Function::Txn, [Value::Text(f), account, amount]) if matches!(&**f, "r" | "read") => {
                Some((account, balance(amount)?))
            }
            _ => None,
        }
    });
    all.collect::<Option<Vec<_>>>().filter(|all| all.len() > 1)
}
