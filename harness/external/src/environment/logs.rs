//! The log files of nodes and drivers, without the run's credentials.

use std::cell::Cell;
use std::fs::{File, OpenOptions};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::os::fd::OwnedFd;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use perjury_results::logs::without_escapes;

use perjury_clients::protocol::secrets::Secrets;

/// How long the last output of a program is waited for. A process that it left behind can keep the pipe open.
const DRAIN_LIMIT: Duration = Duration::from_millis(500);

/// How much of a log's end is shown.
const LAST_BYTES: u64 = 600;
const LAST_LINES: usize = 6;

/// A longer line is redacted in pieces. They overlap, so that no credential is split.
const PIECE_BYTES: u64 = 1 << 20;
const OVERLAP_BYTES: usize = 64 << 10;

/// One log file.
#[derive(Debug)]
pub(super) struct Log {
    path: PathBuf,
    secrets: Arc<Secrets>,
    filter: Option<JoinHandle<()>>,
    /// Its length and the number of received credentials when they were last removed from it.
    redacted_at: Cell<(u64, usize)>,
}

impl Log {
    pub fn new(folder: &Path, name: &str, secrets: &Arc<Secrets>) -> Self {
        Log {
            path: folder.join(format!("{name}.log")),
            secrets: Arc::clone(secrets),
            filter: None,
            redacted_at: Cell::default(),
        }
    }

    /// Where a program writes its output. With credentials it is a pipe, so that they never reach the file.
    pub fn open(&mut self) -> io::Result<File> {
        let mut file = OpenOptions::new().create(true).append(true).open(&self.path)?;
        if self.secrets.is_empty() {
            return Ok(file);
        }
        let (reader, writer) = io::pipe()?;
        let secrets = Arc::clone(&self.secrets);
        let path = self.path.clone();
        let mut learned = secrets.learned().count();
        self.filter = Some(std::thread::spawn(move || {
            // A program may log a token before `setup` returns it.
            let mut catch_up = || {
                let now = secrets.learned().count();
                if std::mem::replace(&mut learned, now) != now {
                    let _ = overwrite_credentials(&path, &secrets);
                }
            };
            redact_lines(BufReader::new(reader), &secrets, &mut |bytes| {
                // A full disk must not block the program.
                let _ = file.write_all(bytes);
                catch_up();
            });
            catch_up();
        }));
        Ok(OwnedFd::from(writer).into())
    }

    /// Adds a line of the control node. A full disk must not stop the test.
    pub fn add_line(&self, line: &str) {
        let line = self.secrets.redact(line) + "\n";
        let _ = OpenOptions::new()
            .append(true)
            .open(&self.path)
            .and_then(|mut file| file.write_all(line.as_bytes()));
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    /// The file, once the output of a program that has ended is in it.
    pub fn complete_path(&self) -> &Path {
        self.drain();
        &self.path
    }

    /// Removes the credentials that a program logged before they were known. It must have ended.
    pub fn redact_received(&self) {
        self.drain();
        let now = (self.length(), self.secrets.count_received());
        if now.1 > 0 && self.redacted_at.replace(now) != now {
            // There may be no log.
            let _ = overwrite_credentials(&self.path, &self.secrets);
        }
    }

    /// How many bytes the file has.
    pub fn length(&self) -> u64 {
        std::fs::metadata(&self.path).map_or(0, |file| file.len())
    }

    fn drain(&self) {
        let deadline = Instant::now() + DRAIN_LIMIT;
        while self.filter.as_ref().is_some_and(|filter| !filter.is_finished()) && Instant::now() < deadline {
            std::thread::sleep(Duration::from_micros(200));
        }
    }

    /// The end of the log of a program that has ended: at most `bytes`, and nothing before the offset `from`.
    /// Returns the offset at which it begins, too.
    pub fn tail(&self, bytes: u64, from: u64) -> (u64, Vec<u8>) {
        use std::io::{Seek, SeekFrom};

        self.redact_received();
        let read = || -> io::Result<(u64, Vec<u8>)> {
            let mut file = File::open(&self.path)?;
            let length = file.metadata()?.len();
            let offset = file.seek(SeekFrom::Start(length.saturating_sub(bytes).max(from)))?;
            let mut bytes = Vec::new();
            file.read_to_end(&mut bytes)?;
            Ok((offset, bytes))
        };
        read().unwrap_or_default()
    }

    /// The last lines of a program that has ended, indented.
    pub fn last_lines(&self) -> String {
        self.last_lines_from(0)
    }

    /// The same without what precedes an offset.
    pub fn last_lines_from(&self, from: u64) -> String {
        let (_, bytes) = self.tail(LAST_BYTES, from);
        let text = String::from_utf8_lossy(&bytes);
        let lines: Vec<&str> = text
            .lines()
            .map(str::trim_end)
            .filter(|line| !line.is_empty())
            .collect();
        let last = &lines[lines.len().saturating_sub(LAST_LINES)..];
        last.iter()
            .map(|line| format!("    {line}"))
            .collect::<Vec<_>>()
            .join("\n")
    }
}

/// Passes on each line without its credentials.
fn redact_lines(mut output: impl BufRead, secrets: &Secrets, write: &mut dyn FnMut(&[u8])) {
    let mut line = Vec::new();
    while let Ok(read) = output.by_ref().take(PIECE_BYTES).read_until(b'\n', &mut line)
        && !line.is_empty()
    {
        if line.pop_if(|last| *last == b'\n').is_some() || (read as u64) < PIECE_BYTES {
            write((redact(&line, secrets) + "\n").as_bytes());
            line.clear();
            continue;
        }
        let cut_character = line.utf8_chunks().last().map_or(0, |chunk| chunk.invalid().len());
        let (whole, rest) = line.split_at(line.len() - cut_character);
        let text = redact(whole, secrets);
        let done = (0..text.len().saturating_sub(OVERLAP_BYTES)).rfind(|at| text.is_char_boundary(*at));
        let (done, overlap) = text.as_bytes().split_at(done.unwrap_or(0));
        write(done);
        line = [overlap, rest].concat();
    }
}

/// Reports show a line without its colour codes, so it loses them here if they hide a credential.
fn redact(line: &[u8], secrets: &Secrets) -> String {
    let line = String::from_utf8_lossy(line);
    let text = secrets.redact(&line);
    let text = match without_escapes(&text) {
        plain if plain.len() < text.len() && !secrets.spans_in(&plain).is_empty() => secrets.redact(&plain),
        _ => text,
    };
    secrets.note_redacted_line(&line, &text);
    text
}

/// Replaces the credentials in a log with asterisks, which keeps the recorded offsets valid.
fn overwrite_credentials(path: &Path, secrets: &Secrets) -> io::Result<()> {
    let (file, mut offset) = (OpenOptions::new().read(true).write(true).open(path)?, 0);
    // A process that the program left behind may still be writing.
    for line in BufReader::new((&file).take(file.metadata()?.len())).split(b'\n') {
        let line = line?;
        let chunks = line.utf8_chunks();
        let text = String::from_iter(
            chunks.map(|chunk| chunk.valid().to_owned() + &"?".repeat(chunk.invalid().len())),
        );
        let mut masked = line.clone();
        for span in secrets.spans_in(&text) {
            masked[span].fill(b'*');
        }
        if masked != line {
            secrets.note_redacted_line(&String::from_utf8_lossy(&line), &String::from_utf8_lossy(&masked));
            file.write_all_at(&masked, offset)?;
        }
        offset += line.len() as u64 + 1;
    }
    Ok(())
}

impl Drop for Log {
    fn drop(&mut self) {
        self.redact_received();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use perjury_system_file::SystemFile;

    fn pieces(output: &str) -> Vec<String> {
        let text = "[node]\nstart = 'kv {{ http.listen }}'\n[client]\nread = 'GET /{{ key }}'";
        let file = SystemFile::parse("x.toml", Path::new("/"), text, &Default::default()).unwrap();
        let (secrets, mut pieces) = (Secrets::of(&file, Some("hidden-wörd")), Vec::new());
        redact_lines(output.as_bytes(), &secrets, &mut |bytes| {
            pieces.push(String::from_utf8(bytes.to_vec()).unwrap())
        });
        pieces
    }

    #[test]
    fn colour_codes_do_not_hide_a_credential() {
        assert_eq!(
            pieces("hidden-\x1b[1mwörd\n\n\x1b[1mkept"),
            ["REDACTED\n", "\n", "\x1b[1mkept\n"]
        );
    }

    #[test]
    fn a_credential_is_redacted_wherever_a_long_line_is_split() {
        for distance in [0, 1, 9, 12, OVERLAP_BYTES + 4] {
            let (before, after) = (
                "x".repeat(PIECE_BYTES as usize - distance),
                "y".repeat(OVERLAP_BYTES),
            );
            let pieces = pieces(&format!("{before}hidden-wörd{after}\n"));
            assert!(
                pieces.len() == 2 && pieces.concat() == format!("{before}REDACTED{after}\n"),
                "{distance}"
            );
        }
    }
}
