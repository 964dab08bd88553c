//! `perjury check` where the history is one of transactions: recognised by what they carry, or by the model's name.

use std::io::Read;
use std::path::{Path, PathBuf};

use clap::Args;
use perjury_checker::formats::{FileFormat, Reading};
use perjury_checker::judging::reconcile_orders;
use perjury_checker::models::transactions_of;
use perjury_checker::transactions::{
    self, Bank, Level, Object, Recognised, TransactionModel, Transactions, long_fork,
};
use perjury_checker::{Finding, History};

use super::args::CheckArgs;
use super::memory::MemoryMonitor;
use super::source::{ReadError, open_input, read};
use crate::cli::CommandError;

/// The check of a file of transactions.
#[derive(Debug, Args)]
pub struct TransactionCheck {
    /// Isolation level that the transactions must have. [default: strict-serializable]
    #[arg(long, env = "PERJURY_ISOLATION", value_name = "LEVEL")]
    pub isolation: Option<String>,
    /// Allow negative balances (model bank).
    #[arg(long, env = "PERJURY_OVERDRAFTS")]
    pub overdrafts: bool,
}

/// How much of a file is looked at to recognise it, in bytes.
const HEAD_BYTES: u64 = 1 << 16;

/// The user's choices for a check of transactions.
pub struct TransactionOptions {
    /// The model, if it is one of transactions.
    pub model: Option<TransactionModel>,
    pub level: Option<Level>,
    overdrafts: bool,
    /// Whether the model is one of something else.
    elsewhere: bool,
    /// Whether an initial value or a meaning of null was given, which say nothing here.
    superfluous: bool,
}

/// The findings, and their model.
pub struct TransactionResult {
    pub model: TransactionModel,
    pub finding: Finding,
    /// A legal order, line by line, if it was asked for and there is one.
    pub order: Vec<String>,
}

impl TransactionOptions {
    pub fn new(args: &CheckArgs) -> Result<Self, CommandError> {
        let model: Option<TransactionModel> = args.model.as_deref().and_then(|name| name.parse().ok());
        let level = args.transactions.isolation.as_deref().map(str::parse::<Level>);
        let level = level
            .transpose()
            .map_err(|error| CommandError::Usage(error.to_string()))?;
        let leveled = [TransactionModel::ListAppend, TransactionModel::RwRegister];
        if level.is_some() && args.model.is_some() && !model.is_some_and(|model| leveled.contains(&model)) {
            return Err(CommandError::Usage(
                "--isolation goes with the models list-append and rw-register".to_owned(),
            ));
        }
        Ok(TransactionOptions {
            model,
            level,
            overdrafts: args.transactions.overdrafts,
            elsewhere: args.model.is_some() && model.is_none(),
            superfluous: args.initial.is_some() || args.nil_read.is_some(),
        })
    }

    /// Judges a file straight from its bytes, which takes little memory; none if it holds something else, or needs the
    /// general reader.
    pub fn judge_file(
        &self,
        file: &PathBuf,
        format: Option<FileFormat>,
        witness: bool,
        memory: &MemoryMonitor,
    ) -> Result<Option<(TransactionResult, FileFormat)>, ReadError> {
        if self.elsewhere || file == Path::new("-") || !file.is_file() {
            return Ok(None);
        }
        let mut head = Vec::new();
        open_input(file)?
            .take(HEAD_BYTES)
            .read_to_end(&mut head)
            .map_err(CommandError::from)?;
        let detected = FileFormat::detect(&String::from_utf8_lossy(&head))
            .filter(|detected| format.is_none_or(|format| format == *detected));
        let (Some(model), Some(detected)) = (self.model.or_else(|| recognise_content(&head)), detected)
        else {
            return Ok(None);
        };
        if model == TransactionModel::Bank {
            return Ok(None);
        }
        let fresh = read(&[file], memory, |input| Ok(transactions::read(input).ok()))?;
        let Some(fresh) = fresh.filter(|fresh| fresh.plain && fresh.torn.is_none()) else {
            return Ok(None);
        };
        Ok(Some((self.judge(model, &fresh.transactions, witness)?, detected)))
    }

    /// Judges a file in every order that it leaves open; none if it holds something else.
    pub fn judge_reading(
        &self,
        reading: &Reading,
        witness: bool,
    ) -> Result<Option<TransactionResult>, CommandError> {
        let Some(mut found) = self.judge_history(&reading.history, witness)? else {
            return Ok(None);
        };
        if let Some(in_order) = &reading.in_order
            && let Some(strict) = self.judge_history(&in_order.history, witness)?
        {
            found.finding = reconcile_orders(reading, found.finding, strict.finding);
            found.order = strict.order;
        }
        Ok(Some(found))
    }

    /// Judges a history; none if it holds something else.
    fn judge_history(
        &self,
        history: &History,
        witness: bool,
    ) -> Result<Option<TransactionResult>, CommandError> {
        if self.elsewhere {
            return Ok(None);
        }
        let Some(model) = self.model.or_else(|| transactions_of(history)) else {
            return match self.level {
                Some(_) => Err(CommandError::Usage(
                    "--isolation: there are no transactions".to_owned(),
                )),
                None => Ok(None),
            };
        };
        let finding = match (model, Transactions::of(history)) {
            (TransactionModel::Bank, _) => Bank {
                total: None,
                overdrafts: self.overdrafts,
            }
            .check(history),
            (_, Ok(transactions)) => return self.judge(model, &transactions, witness).map(Some),
            (_, Err(_)) => model.check(history, self.level.unwrap_or_default()),
        };
        self.is_fitting(model)?;
        Ok(Some(TransactionResult {
            model,
            finding,
            order: Vec::new(),
        }))
    }

    fn is_fitting(&self, model: TransactionModel) -> Result<(), CommandError> {
        match self.superfluous {
            false => Ok(()),
            true => Err(CommandError::Usage(format!(
                "--initial and --nil-read say nothing about {model}: everything begins empty"
            ))),
        }
    }

    fn judge(
        &self,
        model: TransactionModel,
        all: &Transactions,
        witness: bool,
    ) -> Result<TransactionResult, CommandError> {
        self.is_fitting(model)?;
        if model == TransactionModel::LongFork {
            return Ok(TransactionResult {
                model,
                finding: long_fork::check(all),
                order: Vec::new(),
            });
        }
        let analysis = transactions::analyse(all);
        let order = analysis.serial_order().filter(|_| witness);
        Ok(TransactionResult {
            model: match all.object() {
                _ if all.is_empty() => model,
                Object::Lists => TransactionModel::ListAppend,
                Object::Registers => TransactionModel::RwRegister,
            },
            finding: analysis.finding(self.level.unwrap_or_default()),
            order: order.into_iter().flatten().collect(),
        })
    }
}

/// What a file's beginning shows to be in it.
fn recognise_content(head: &[u8]) -> Option<TransactionModel> {
    transactions::recognise(head).map(|recognised| match recognised {
        // Which of both it is shows when all is read.
        Recognised::Transactions => TransactionModel::ListAppend,
        Recognised::LongFork => TransactionModel::LongFork,
        Recognised::Bank => TransactionModel::Bank,
    })
}
