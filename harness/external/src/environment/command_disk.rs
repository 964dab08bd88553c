//! Chooses the simulated disk that a command runs on.

use std::path::Path;

use perjury_inject::host::disk_users::DiskUse;
use perjury_verdict::DiskConflictKind;

use super::directories::scripts_in;
use super::programs::Programs;
use crate::data_paths::paths_in;
use perjury_system_file::SystemFile;

/// Programs that cannot gain privileges in the user namespace of a disk.
const SETUID_PROGRAMS: [&str; 4] = ["doas", "pkexec", "su", "sudo"];

#[derive(Clone, Copy)]
struct Disk<'a> {
    owner: &'a str,
    directory: &'a Path,
    is_mounted: bool,
}

impl Programs {
    /// The disks on a program's host, its own first.
    fn disks_near(&self, system_file: &SystemFile, index: usize) -> Vec<Disk<'_>> {
        if let Some((directory, is_mounted)) = self.shared_mount() {
            let owner = super::shared_disk::OWNER;
            return vec![Disk {
                owner,
                directory,
                is_mounted,
            }];
        }
        let own = &self.get(index).process;
        let near = self.iter().filter(|other| {
            other.process != *own && (other.process.node == own.node || !system_file.is_remote())
        });
        let programs = [self.get(index)].into_iter().chain(near).filter(|_| self.disks);
        programs
            .map(|program| Disk {
                owner: &program.process.name,
                directory: &program.process.data,
                is_mounted: program.is_running(),
            })
            .collect()
    }

    /// Whether a path on a program's host is on a mounted disk.
    pub fn is_on_disk(&self, system_file: &SystemFile, index: usize, path: &Path) -> bool {
        let mut disks = self.disks_near(system_file, index).into_iter();
        disks.any(|disk| disk.is_mounted && path.starts_with(disk.directory))
    }

    /// The disk whose data a program's command names, or else the program's own. Any further disk is recorded as a conflict.
    pub fn choose_disk(
        &self,
        system_file: &SystemFile,
        index: usize,
        command: &[String],
        is_check: bool,
    ) -> Option<DiskUse> {
        let (disks, files, launch) = (
            self.disks_near(system_file, index),
            &self.config_files,
            &self.get(index).launch,
        );
        let own = *disks.first()?;
        let line = files.expand(&command.join(" "), launch.cwd.as_deref());
        let with_launch = format!("{line} {}", launch.to_words().join(" "));
        let mut named = Vec::from_iter(
            disks
                .into_iter()
                .filter(|disk| files.names_data(&with_launch, disk.directory)),
        );
        named.sort_by_cached_key(|disk| (!disk.is_mounted, !files.names_data(&line, disk.directory)));
        let (chosen, program) = (named.first().unwrap_or(&own), command.first()?.clone());
        if let Some(other) = named.get(1).filter(|other| other.is_mounted) {
            let message = format!(
                "the command `{program}` was given the data of both {} and {}, but can use only one simulated disk",
                chosen.owner, other.owner
            );
            self.disk_log.add_conflict(DiskConflictKind::OutsideDisk, message);
        }
        let has_path = !paths_in(&with_launch, chosen.directory).is_empty();
        let needs_setuid = |text: &str| {
            let mut words = text.split(|letter: char| !letter.is_ascii_alphanumeric());
            words.any(|word| SETUID_PROGRAMS.contains(&word))
        };
        let stays_outside = !has_path
            && (needs_setuid(&line)
                || scripts_in(&line, &system_file.folder).any(|script| needs_setuid(&script)));
        (!stays_outside).then(|| DiskUse {
            directory: chosen.directory.to_owned(),
            program,
            has_path,
            is_check,
        })
    }
}
