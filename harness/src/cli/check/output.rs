//! The output of `check`.

use std::io::Write;
use std::path::Path;
use std::time::Duration;

use perjury_checker::words::{abridge, is_unprintable, sanitize};
use perjury_checker::{Finding, History, Verdict};
use perjury_results::{RunOutcome, VerdictRecord};

use super::FileResult;
use super::args::CheckArgs;
use crate::cli::CommandError;

/// Prints what a file or a run came to.
pub fn print_result(
    out: &mut impl Write,
    file: &Path,
    checked: &FileResult,
    args: &CheckArgs,
) -> Result<(), CommandError> {
    let workload = checked
        .workload
        .as_deref()
        .map(|name| format!("workload {name}, from the header"));
    let mut read_as = vec![
        checked.read_as.to_string(),
        workload.unwrap_or_default(),
        checked.notes.to_string(),
    ];
    read_as.retain(|part| !part.is_empty());
    for (place, finding) in checked.findings.iter().enumerate() {
        if args.output.json {
            writeln!(out, "{}", render_json(finding, file, checked, args)?)?;
        } else {
            if place > 0 {
                writeln!(out)?;
            }
            print_finding(out, finding)?;
            if args.output.verbose {
                print_internals(out, finding, checked.took)?;
            }
            show_orders(out, finding, &checked.reading.history)?;
        }
        let ordered = !finding.linearizations.is_empty() || !checked.order.is_empty();
        if args.witness && finding.verdict == Verdict::Valid && !ordered {
            say!(
                "no witness order: checking {} needs none, or the search was too expensive",
                finding.property
            );
        }
    }
    for finding in checked.verdict.iter().flat_map(circumstances) {
        if args.output.json {
            writeln!(out, "{}", render_json(&finding, file, checked, args)?)?;
        } else {
            writeln!(
                out,
                "\n{}: {}. {}",
                finding.property, finding.verdict, finding.sentence
            )?;
        }
    }
    if !args.output.json && !checked.order.is_empty() {
        writeln!(out, "\nA legal order:")?;
        for line in &checked.order {
            writeln!(out, "  {}", abridge(line))?;
        }
    }
    if !args.output.json && !read_as.is_empty() {
        writeln!(out, "read as: {}", abridge(&read_as.join(" · ")))?;
    }
    Ok(())
}

/// The parts of a run's verdict that belong to no property, in the form of findings.
fn circumstances(run: &VerdictRecord) -> Vec<Finding> {
    let failures = run
        .system_failures
        .iter()
        .map(|failure| ("system", Verdict::Invalid, &*failure.reason));
    let errors = run
        .harness_errors
        .iter()
        .map(|error| ("harness", Verdict::Unknown, &**error));
    let gaps = run
        .coverage
        .missing
        .iter()
        .map(|gap| ("coverage", Verdict::Unknown, &**gap));
    let interrupted = (run.outcome == RunOutcome::Interrupted).then_some((
        "run",
        Verdict::Unknown,
        "The run was interrupted.",
    ));
    let all = failures.chain(errors).chain(gaps).chain(interrupted);
    all.map(|(property, verdict, text)| {
        // These texts quote the nodes' logs.
        let lines: Vec<String> = text
            .lines()
            .map(|line| sanitize(&line.replace('\t', "    "), 1_000))
            .collect();
        Finding::new(property, verdict, lines.join("\n"), String::new())
    })
    .collect()
}

/// A finding with how the history was read and, of several files, which it was.
fn render_json(
    finding: &Finding,
    file: &Path,
    checked: &FileResult,
    args: &CheckArgs,
) -> Result<String, CommandError> {
    let encode = |error: serde_json::Error| CommandError::Harness(error.to_string());
    let mut json = serde_json::to_value(finding).map_err(encode)?;
    let mut read_as = serde_json::to_value(&checked.read_as).map_err(encode)?;
    let mut notes = serde_json::to_value(&checked.notes).map_err(encode)?;
    if let (Some(read_as), Some(notes)) = (read_as.as_object_mut(), notes.as_object_mut()) {
        read_as.append(notes);
        read_as.extend(
            checked
                .workload
                .as_deref()
                .map(|name| ("workload".to_owned(), name.into())),
        );
    }
    if let Some(fields) = json.as_object_mut() {
        if checked.run.is_none() {
            fields.insert("read_as".to_owned(), read_as);
        }
        if args.files.len() > 1 {
            fields.insert("file".to_owned(), file.display().to_string().into());
        }
    }
    // JSON allows some characters in strings that a terminal or a CI runner would act on.
    let mut line = String::new();
    for c in json.to_string().chars() {
        if is_unprintable(c) || c == '#' && line.ends_with('#') {
            line += &format!("\\u{:04x}", u32::from(c));
        } else {
            line.push(c);
        }
    }
    Ok(line)
}

fn print_finding(out: &mut impl Write, finding: &Finding) -> std::io::Result<()> {
    writeln!(
        out,
        "{}: {}. {}",
        finding.property, finding.verdict, finding.sentence
    )?;
    if let Some(still) = finding.still() {
        writeln!(out, "{still}")?;
    }
    for witness in &finding.witnesses {
        writeln!(out)?;
        for sentence in &witness.story {
            writeln!(out, "  {sentence}")?;
        }
        for order in witness.orders_in_words() {
            writeln!(out, "    {}", abridge(&order))?;
        }
    }
    Ok(())
}

fn print_internals(out: &mut impl Write, finding: &Finding, took: Duration) -> std::io::Result<()> {
    let method = if finding.method.is_empty() {
        "no method"
    } else {
        &finding.method
    };
    writeln!(
        out,
        "\n{} operation{}, by {method}, {} configurations explored, {:.3} s",
        finding.operations,
        if finding.operations == 1 { "" } else { "s" },
        finding.states,
        took.as_secs_f64()
    )
}

fn show_orders(out: &mut impl Write, finding: &Finding, history: &History) -> std::io::Result<()> {
    for linearization in &finding.linearizations {
        match &linearization.key {
            Some(key) => writeln!(out, "\nA legal order of the operations on {}:", sanitize(key, 60))?,
            None => writeln!(out, "\nA legal order:")?,
        }
        for line in linearization.in_words(history) {
            writeln!(out, "  {}", abridge(&line))?;
        }
    }
    Ok(())
}
