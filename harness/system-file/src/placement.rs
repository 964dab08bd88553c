//! The keys that put nodes on other hosts: `hosts`, `ssh`, `exec`, `addresses` and `copy`.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;

use minijinja::Value;

use super::{LocatedTemplate, Problem, SystemFile};

/// The keys, which precede the first table.
pub(super) const KEYS: &[&str] = &["hosts", "ssh", "exec", "addresses", "copy"];

/// Where nodes run. By default, on this machine.
#[derive(Clone, Debug, Default)]
pub struct Placement {
    /// The host of each node.
    pub hosts: Vec<String>,
    /// The command to use instead of `ssh`.
    pub ssh: Option<LocatedTemplate>,
    /// The command that runs a program on a node's host, instead of SSH.
    pub exec: Option<LocatedTemplate>,
    /// The address of each node.
    pub addresses: Vec<Ipv4Addr>,
    /// Files and folders to copy to each host.
    pub copy: Vec<String>,
}

/// The host of one node.
#[derive(Clone, Debug)]
pub struct Host {
    /// Its name.
    pub name: String,
    /// The words of `exec`, or else of `ssh`.
    pub command: Vec<String>,
    /// The address that its node listens on, if the file gives it.
    pub address: Option<Ipv4Addr>,
}

impl SystemFile {
    /// Whether its nodes run on other hosts.
    pub fn is_remote(&self) -> bool {
        !self.placement.hosts.is_empty() || self.placement.exec.is_some()
    }

    /// The hosts of the first `nodes` nodes; empty if they run on this machine.
    ///
    /// # Errors
    /// If the keys contradict each other, or name too few hosts.
    pub fn targets(&self, nodes: u16) -> Result<Vec<Host>, Problem> {
        let Placement {
            hosts,
            ssh,
            exec,
            addresses,
            copy,
        } = &self.placement;
        let refuse = |what: &str| Err(self.problem_at(None, what.to_owned()));
        if !self.is_remote() {
            if ssh.is_some() || !addresses.is_empty() || !copy.is_empty() {
                return refuse(
                    "`ssh`, `addresses` and `copy` require `hosts`\n\
                     hint: add at the top of the file: hosts = [\"a\", \"b\", \"c\"]",
                );
            }
            return Ok(Vec::new());
        }
        if ssh.is_some() && exec.is_some() {
            return refuse("`exec` and `ssh` cannot be used together; remove one of them");
        }
        for (key, count) in [("hosts", hosts.len()), ("addresses", addresses.len())] {
            if count > 0 && count < usize::from(nodes) {
                return refuse(&format!(
                    "`{key}` needs one entry for each of the {nodes} nodes, but has {count}"
                ));
            }
        }
        (1..=usize::from(nodes)).map(|index| self.target(index)).collect()
    }

    fn target(&self, index: usize) -> Result<Host, Problem> {
        let placement = &self.placement;
        let node = format!("n{index}");
        let host = placement.hosts.get(index - 1).unwrap_or(&node);
        let mut context: BTreeMap<String, Value> = self
            .settings
            .iter()
            .map(|(name, value)| (name.clone(), value.as_str().into()))
            .collect();
        context.insert("name".into(), node.as_str().into());
        context.insert("host".into(), host.as_str().into());
        context.insert("index".into(), index.into());
        let context = Value::from_pairs(context);
        let words = |text: &LocatedTemplate| {
            let problem = |why: &str| self.problem_at(Some(text.line), format!("`{}`: {why}", text.key));
            let line = text.template.fill(&context).map_err(|why| problem(&why))?;
            shlex::split(&line)
                .filter(|words| !words.is_empty())
                .ok_or_else(|| problem("the command is empty or has an unclosed quote"))
        };
        let command = placement.exec.as_ref().or(placement.ssh.as_ref());
        Ok(Host {
            name: host.clone(),
            command: command.map_or(Ok(vec!["ssh".to_owned()]), words)?,
            address: placement.addresses.get(index - 1).copied(),
        })
    }
}
