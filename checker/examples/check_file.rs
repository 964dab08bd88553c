//! Checks a history file: `cargo run -p perjury-checker --example check_file -- FILE MODEL`.

use std::error::Error;
use std::fs::File;
use std::io::BufReader;

use perjury_checker::judging::{Question, judge};
use perjury_checker::{Options, formats};

fn main() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [file, model] = &arguments[..] else {
        return Err("usage: check_file FILE MODEL, where MODEL is a name such as cas-register".into());
    };
    let question = Question {
        model: Some(model.parse()?),
        ..Question::default()
    };
    let reading = formats::open(BufReader::new(File::open(file)?), None)?;
    let finding = judge(&reading, &question, &Options::default())?.finding;
    println!("{}: {}", finding.verdict, finding.sentence);
    for witness in &finding.witnesses {
        println!("\n{}", witness.story.join("\n"));
        println!("{}", witness.orders_in_words().join("\n"));
    }
    Ok(())
}
