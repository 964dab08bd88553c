//! The directory and the addresses that a recording and its restarts share, since systems store both in their data.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, DirBuilder};
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Component, Path, PathBuf};
use std::sync::Arc;

use perjury_disk::{CrashState, RecordedDisk};
use perjury_engine::ImageSource;
use perjury_inject::host::guard::Guard;
use perjury_inject::net::{Net, NetworkKind};
use perjury_verdict::data::IntegrityCheck;
use serde::{Deserialize, Serialize};

use super::images::{self, Images};
use crate::environment::FRESH_DIRECTORY_HINT;
use crate::environment::directories::{self, LINK_NAME, Modes, ROOT_PREFIX};
use crate::environment::outside_reads::OutsideReads;
use crate::environment::outside_state::{list_files, list_relative, words_of};
use crate::feasible;
use crate::layout::{Layout, PortNumbers};
use perjury_clients::protocol::secrets::Secrets;
use perjury_system_file::SystemFile;

const MAX_PID_FILE_BYTES: u64 = 4096;

/// Linux does not reuse lower process ids, and a lock file may hold a small counter instead.
const FIRST_REUSED_PID: u32 = 300;

/// What another process needs to open the same site.
#[derive(Serialize, Deserialize)]
struct Description {
    root: PathBuf,
    network: String,
    ports: PortNumbers,
    password: Option<String>,
    from_setup: BTreeMap<String, String>,
    integrity_baseline: Vec<IntegrityCheck>,
    #[serde(default)]
    harmless_lines: BTreeSet<String>,
}

/// Dropping it removes the root and releases the ports.
pub(crate) struct Site {
    pub system_file: SystemFile,
    pub layout: Layout,
    /// The integrity checks from before any fault.
    pub integrity_baseline: Vec<IntegrityCheck>,
    /// `None` while a cluster has it, or if one failed to start.
    pub net: Option<Box<dyn Net>>,
    network: String,
    pub(super) images: Option<Images>,
    pub(super) shared_memory: Vec<PathBuf>,
    /// The files that changed under the root, and that images omit although they may hold data.
    pub(super) omitted: Vec<PathBuf>,
    pub(super) outside_reads: OutsideReads,
    /// The lines about an address in use that the nodes have survived.
    pub harmless_lines: BTreeSet<String>,
    /// Removes the root.
    pub guard: Arc<Guard>,
}

impl Site {
    /// A new site for a recording.
    pub fn create(system_file: &SystemFile, nodes: u16, mut net: Box<dyn Net>) -> io::Result<Self> {
        let (mut guard, modes) = (Guard::start(None)?, Modes::of(system_file));
        let root = directories::create_root(modes.root, &mut guard)?;
        let layout = Layout::new(system_file, nodes, &root, &mut *net)?;
        Ok(Site::new(system_file, layout, net, guard))
    }

    fn new(system_file: &SystemFile, layout: Layout, net: Box<dyn Net>, guard: Guard) -> Self {
        Site {
            system_file: system_file.clone(),
            layout,
            integrity_baseline: Vec::new(),
            network: net.name().to_owned(),
            net: Some(net),
            images: None,
            omitted: Vec::new(),
            outside_reads: OutsideReads::default(),
            harmless_lines: BTreeSet::new(),
            shared_memory: Vec::new(),
            guard: Arc::new(guard),
        }
    }

    /// Creates the site of an earlier recording again.
    pub fn reopen(system_file: &SystemFile, nodes: u16, description: &serde_json::Value) -> io::Result<Self> {
        let stored = Description::deserialize(description)?;
        let (mut guard, mode) = (Guard::start(None)?, Modes::of(system_file).root);
        let top = create_top(&stored.root)?;
        guard.remove(top);
        directories::create(top, mode).and_then(|()| directories::create(&stored.root, mode))?;
        let (net, mut layout) = connect(system_file, nodes, &stored.root, &stored.network, &stored.ports)?;
        (layout.password, layout.from_setup) = (stored.password, stored.from_setup);
        Ok(Site {
            integrity_baseline: stored.integrity_baseline,
            harmless_lines: stored.harmless_lines,
            ..Site::new(system_file, layout, net, guard)
        })
    }

    pub(super) fn describe(&self) -> serde_json::Result<serde_json::Value> {
        serde_json::to_value(Description {
            root: self.layout.root().to_owned(),
            network: self.network.clone(),
            ports: self.layout.port_numbers(),
            password: self.layout.password.clone(),
            from_setup: self.layout.from_setup.clone(),
            integrity_baseline: self.integrity_baseline.clone(),
            harmless_lines: self.harmless_lines.clone(),
        })
    }

    pub fn matches(&self, description: &serde_json::Value) -> bool {
        description["root"].as_str().map(Path::new) == Some(self.layout.root())
    }

    /// Describes the files outside the images that restarts may depend on, if there are any.
    pub fn find_outside_state(&mut self) -> Option<String> {
        let files = Vec::from_iter(
            self.outside_reads
                .confirm()
                .into_iter()
                .chain(self.omitted.clone()),
        );
        let files = list_relative(&self.layout, &files)?;
        let files = Secrets::of(&self.system_file, self.layout.password.as_deref()).redact(&files);
        Some(format!(
            "the nodes may keep data outside their disks, where these changed: {files} ({FRESH_DIRECTORY_HINT})"
        ))
    }

    /// The network, for the next cluster.
    pub fn take_net(&mut self) -> io::Result<Box<dyn Net>> {
        if let Some(net) = self.net.take() {
            return Ok(net);
        }
        let (layout, ports) = (&self.layout, self.layout.port_numbers());
        Ok(connect(
            &self.system_file,
            layout.nodes,
            layout.root(),
            &self.network,
            &ports,
        )?
        .0)
    }

    /// Removes what the last cluster left, and returns the root without links.
    fn clear(&self) -> io::Result<PathBuf> {
        // The cluster's guard has removed those that it saw in time.
        self.shared_memory
            .iter()
            .for_each(|path| _ = fs::remove_file(path));
        let root = self.layout.root().canonicalize()?;
        images::clear(&root).map(|()| root)
    }

    /// Replaces the content of the root with an image.
    pub fn install(&self, image: &ImageSource<'_>) -> io::Result<()> {
        let root = self.clear()?;
        match image {
            ImageSource::Recorded(recording, state) => recording.images.write(&recording.disks, state, &root),
            ImageSource::Saved { folder, .. } => {
                images::copy_saved(folder, &self.layout, &root)?;
                // Without its data, a correct system would seem to have lost it.
                let disks = self.layout.disks(&self.system_file);
                match disks
                    .iter()
                    .find(|disk| !disk.is_dir())
                    .and_then(|disk| disk.file_name())
                {
                    Some(name) => Err(io::Error::other(format!(
                        "{} is missing",
                        folder.join(name).display()
                    ))),
                    None => Ok(()),
                }
            }
        }
    }

    /// The same with one disk only.
    pub fn install_disk(&self, disks: &[RecordedDisk], state: &CrashState, disk: usize) -> io::Result<()> {
        let images = self
            .images
            .as_ref()
            .ok_or_else(|| io::Error::other("nothing was recorded"))?;
        images.write_some(disks, [disk], state, &self.clear()?)
    }

    /// The pid files and lock files under the root, by the process id that they begin with.
    pub fn pid_files(&self) -> BTreeMap<u32, PathBuf> {
        let files = list_files(vec![self.layout.root().join(".")]).into_iter();
        let pids = files.filter_map(|(path, (length, _))| {
            let is_named = |name| words_of(&path).iter().any(|word| word.starts_with(name));
            let least = match length < MAX_PID_FILE_BYTES {
                true if is_named("pid") => 1,
                true if is_named("lock") => FIRST_REUSED_PID,
                _ => return None,
            };
            let pid = fs::read_to_string(&path)
                .ok()?
                .split_whitespace()
                .next()?
                .parse()
                .ok()?;
            (pid >= least).then_some((pid, path))
        });
        pids.collect()
    }
}

/// Starts a network with these port numbers.
fn connect(
    system_file: &SystemFile,
    nodes: u16,
    root: &Path,
    network: &str,
    ports: &PortNumbers,
) -> io::Result<(Box<dyn Net>, Layout)> {
    let kind = NetworkKind::find_by_name(network);
    let kind = kind.ok_or_else(|| io::Error::other(format!("unknown network {network:?}")))?;
    let (mut net, _) = feasible::local_network(system_file, nodes, Some(kind), false, 0)?;
    let layout = Layout::with_ports(system_file, nodes, root, &mut *net, ports)
        .map_err(|error| io::Error::other(format!("the image needs the ports of its recording: {error}")))?;
    Ok((net, layout))
}

/// Creates the temporary directory that a stored root is, or is in. It will be deleted, so it has to be new.
fn create_top(root: &Path) -> io::Result<&Path> {
    let top = root
        .parent()
        .filter(|_| root.ends_with(LINK_NAME))
        .unwrap_or(root);
    let is_ours = top.is_absolute()
        && top.components().all(|part| part != Component::ParentDir)
        && !top.to_string_lossy().contains(char::is_control)
        && top
            .file_name()
            .is_some_and(|name| name.to_string_lossy().starts_with(ROOT_PREFIX));
    if !is_ours {
        return Err(io::Error::other(format!(
            "{root:?} is not a data directory of Perjury"
        )));
    }
    DirBuilder::new().mode(0o700).create(top).map_err(|error| {
        let hint = match error.kind() {
            io::ErrorKind::AlreadyExists => "wait for the test or replay that uses it, or remove it",
            _ => "its parent has to exist and be writable",
        };
        io::Error::other(format!(
            "the image needs the directory of its recording, {}: {error}\nhint: {hint}",
            top.display()
        ))
    })?;
    Ok(top)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stored_root_has_to_be_a_new_directory_of_perjury() {
        let folder = tempfile::tempdir().unwrap();
        std::os::unix::fs::symlink("elsewhere", folder.path().join("perjury-link")).unwrap();
        for (root, top) in [
            ("perjury-a", Some("perjury-a")),
            ("perjury-a", None),
            ("perjury-a/data", None),
            ("perjury-b/data", Some("perjury-b")),
            ("perjury-a/../perjury-c", None),
            ("perjury-link", None),
            ("perjury-d\nremove x", None),
            ("documents", None),
            ("missing/perjury-e", None),
        ] {
            let created = create_top(&folder.path().join(root)).map(Path::to_owned);
            assert_eq!(created.ok(), top.map(|top| folder.path().join(top)), "{root}");
        }
    }
}
