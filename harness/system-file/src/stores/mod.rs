//! Roles that other roles keep their state in: `store` starts an included server, and `protocol` marks one of the file's own.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddrV4;
use std::time::Duration;

use minijinja::Value;
use perjury_nemesis::{FaultSort, faults::parts_of};
use perjury_runner::Failover;
use toml::de::DeTable;

use super::check::Validator;
use super::keys::{self, Kind};
use super::read::{Item, Key, SystemFileReader};
use super::{ProcessGroup, SystemFile};
use crate::syntax::URL_ESCAPES;

/// The user of every included store, and the name of the bucket.
const USER: &str = "perjury";

/// The keys that only `[role.NAME]` has.
pub(super) const STORE_KEYS: &[keys::Key] = &[
    keys::Key {
        name: "store",
        kind: Kind::String,
        about: "`postgres`, `redis` or `s3`, instead of `start`. It starts that server, which other roles reach at `{{ NAME.url }}`.",
        example: r#""postgres""#,
    },
    keys::Key {
        name: "protocol",
        kind: Kind::String,
        about: "`http`, `s3`, `postgres` or `redis`, for a store with its own `start`. Requests from other roles are then failpoints.",
        example: r#""http""#,
    },
];

/// What a store speaks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Deserialize)]
#[serde(rename_all = "kebab-case")]
#[allow(missing_docs, reason = "these are the protocols' names")]
pub enum StoreProtocol {
    Http,
    S3,
    Postgres,
    Redis,
}

/// A role that is a store.
#[derive(Clone, Copy, Debug)]
pub struct Store {
    /// What its main port speaks.
    pub protocol: StoreProtocol,
    /// Set unless the file has its own `start`.
    pub included: Option<&'static IncludedStore>,
}

/// A value of `store`.
#[derive(Debug)]
pub struct IncludedStore {
    /// The value.
    pub name: &'static str,
    /// A program that is on the `PATH` if the server is installed.
    pub program: &'static str,
    /// The command that installs it.
    pub install: &'static str,
    protocol: StoreProtocol,
    /// An included system file, and the process to take from it.
    base: (&'static str, &'static str),
    /// The keys that replace those of that process.
    changes: &'static str,
    /// The nemeses that the server itself may not survive. A failure would say nothing about the service.
    unsafe_faults: &'static [&'static str],
}

static INCLUDED: [IncludedStore; 3] = [
    IncludedStore {
        name: "postgres",
        program: "pg_isready",
        install: "apt install postgresql",
        protocol: StoreProtocol::Postgres,
        base: (include_str!("../../systems/postgres.toml"), "postgres"),
        changes: include_str!("postgres.toml"),
        unsafe_faults: &[],
    },
    IncludedStore {
        name: "redis",
        program: "redis-server",
        install: "apt install redis-server",
        protocol: StoreProtocol::Redis,
        base: (include_str!("../../systems/redis.toml"), "redis"),
        changes: include_str!("redis.toml"),
        unsafe_faults: &[
            "disk-torn-write",
            "disk-torn-append",
            "disk-lose-pages",
            "disk-fsync-error",
        ],
    },
    IncludedStore {
        name: "s3",
        program: "weed",
        install: "micromamba install -c conda-forge seaweedfs",
        protocol: StoreProtocol::S3,
        base: (include_str!("../../systems/seaweedfs.toml"), "weed"),
        changes: include_str!("s3.toml"),
        unsafe_faults: &[
            "power-failure",
            "disk-fsync-error",
            "disk-full",
            "disk-slow",
            "file-error",
        ],
    },
];

impl IncludedStore {
    /// The attributes of its role in templates.
    pub fn variables(&self, address: SocketAddrV4, password: &str) -> BTreeMap<&'static str, Value> {
        let encoded = percent_encoding::utf8_percent_encode(password, URL_ESCAPES);
        let (url, user, (place, name)) = match self.protocol {
            StoreProtocol::Postgres => (
                format!("postgresql://{USER}:{encoded}@{address}/postgres"),
                USER,
                ("database", "postgres"),
            ),
            StoreProtocol::Redis => (
                format!("redis://:{encoded}@{address}"),
                "default",
                ("database", "0"),
            ),
            StoreProtocol::S3 | StoreProtocol::Http => (format!("http://{address}"), USER, ("bucket", USER)),
        };
        BTreeMap::from([
            ("url", url.into()),
            ("host", address.ip().to_string().into()),
            ("port", address.port().into()),
            ("user", user.into()),
            ("password", password.into()),
            (place, name.into()),
        ])
    }

    pub(super) fn variable_names(&self) -> Vec<&'static str> {
        self.variables(SocketAddrV4::new(0.into(), 0), "")
            .into_keys()
            .collect()
    }
}

impl ProcessGroup {
    /// The server that `store` names.
    pub fn included_store(&self) -> Option<&'static IncludedStore> {
        self.store?.included
    }
}

impl SystemFileReader<'_> {
    /// Reads a `[role.NAME]`.
    pub(super) fn read_role(
        &mut self,
        name: &str,
        line: usize,
        table: &DeTable<'_>,
        start_timeout: &mut Option<Duration>,
    ) -> Option<ProcessGroup> {
        let mut rest = table.clone();
        let [store, protocol] = ["store", "protocol"].map(|key| rest.remove_entry(key));
        let Some((key, item)) = store else {
            let protocol = protocol.and_then(|(key, item)| self.read_store_protocol(&key, &item));
            return Some(ProcessGroup {
                store: protocol.map(|protocol| Store {
                    protocol,
                    included: None,
                }),
                ..self.read_group(name, line, &rest, start_timeout, None)?
            });
        };
        let word = self.read_word(&key, &item)?;
        let Some(included) = INCLUDED.iter().find(|store| store.name == word) else {
            self.report(
                &key,
                format!("unknown store {word:?}; expected one of: postgres, redis, s3"),
            );
            return None;
        };
        for own in table
            .keys()
            .filter(|key| ["start", "init", "count", "protocol"].contains(&&**key.get_ref()))
        {
            let hint = "for a server of your own, use `start` and `protocol` without `store`";
            self.report(
                own,
                format!("`{}` cannot be used with `store`\nhint: {hint}", own.get_ref()),
            );
        }
        let base = self.read_included(included, line, start_timeout);
        Some(ProcessGroup {
            store: Some(Store {
                protocol: included.protocol,
                included: Some(included),
            }),
            ..self.read_group(name, line, &rest, start_timeout, base)?
        })
    }

    fn read_store_protocol(&mut self, key: Key<'_, '_>, item: Item<'_, '_>) -> Option<StoreProtocol> {
        let word = self.read_word(key, item)?;
        serde_json::from_value(word.as_str().into())
            .map_err(|_| {
                self.report(
                    key,
                    format!("unknown protocol {word:?}; expected one of: http, s3, postgres, redis"),
                )
            })
            .ok()
    }

    /// The process of an included store. Errors in its commands will point to the role's line.
    fn read_included(
        &self,
        store: &IncludedStore,
        line: usize,
        start_timeout: &mut Option<Duration>,
    ) -> Option<ProcessGroup> {
        let (text, process) = store.base;
        let [base, changes] =
            [text, store.changes].map(|text| DeTable::parse(text).expect("an included file").into_inner());
        let table = base["node"].get_ref()[process].get_ref().as_table()?;
        let base = self
            .for_included(text, line)
            .read_group(process, line, table, start_timeout, None);
        self.for_included(store.changes, line)
            .read_group(process, line, &changes, start_timeout, base)
    }
}

impl SystemFile {
    /// Whether any role is a store.
    pub fn has_stores(&self) -> bool {
        self.groups.iter().any(|group| group.store.is_some())
    }

    /// Whether a role is given the address of a store.
    pub fn is_caller(&self, group: &ProcessGroup) -> bool {
        let is_given = |store: &ProcessGroup| store.store.is_some() && group.uses(&store.name);
        group.store.is_none() && (self.groups.iter().any(is_given) || self.included_s3().is_some())
    }

    /// The indexes of the roles whose addresses a role is given, directly or through others. It includes itself only if its
    /// instances know each other.
    pub fn roles_used_by(&self, group: usize) -> BTreeSet<usize> {
        let (mut used, mut pending) = (BTreeSet::new(), vec![group]);
        while let Some(index) = pending.pop() {
            let user = &self.groups[index];
            let is_used = |&(other, role): &(usize, &ProcessGroup)| {
                user.uses(&role.name)
                    || other == index && (user.uses("all") || user.uses("others"))
                    // Its address is in the environment of all roles.
                    || role.included_store().is_some_and(|store| store.protocol == StoreProtocol::S3)
            };
            let roles = self.groups.iter().enumerate().filter(is_used);
            pending.extend(roles.map(|(other, _)| other).filter(|other| used.insert(*other)));
        }
        used
    }

    /// Why an included store rules out a sort of faults, if one does.
    pub fn store_obstacle(&self, sort: FaultSort) -> Option<String> {
        let mut stores = self.groups.iter().filter_map(ProcessGroup::included_store);
        let store = stores.find(|store| {
            store
                .unsafe_faults
                .iter()
                .any(|name| parts_of(name).contains(&sort))
        })?;
        Some(format!(
            "the server of store = {:?} does not claim to survive it",
            store.name
        ))
    }

    fn included_s3(&self) -> Option<&ProcessGroup> {
        self.groups.iter().find(|group| {
            group
                .included_store()
                .is_some_and(|store| store.protocol == StoreProtocol::S3)
        })
    }

    /// The environment that points AWS's libraries to the first S3 store. Without it, they would look for the user's account.
    pub fn aws_environment(&self, context: &Value) -> Option<BTreeMap<String, String>> {
        let store = context.get_attr(&self.included_s3()?.name).ok()?;
        let (url, password) = (
            store.get_attr("url").ok()?.to_string(),
            store.get_attr("password").ok()?.to_string(),
        );
        let variables = [
            ("ENDPOINT_URL", &*url),
            ("ENDPOINT_URL_S3", &url),
            ("ENDPOINT", &url),
            ("ACCESS_KEY_ID", USER),
            ("SECRET_ACCESS_KEY", &password),
            ("REGION", "us-east-1"),
            ("DEFAULT_REGION", "us-east-1"),
            ("ALLOW_HTTP", "true"),
            ("EC2_METADATA_DISABLED", "true"),
        ];
        let variables = variables.map(|(name, value)| (format!("AWS_{name}"), value.to_owned()));
        let tokens = ["AWS_SESSION_TOKEN", "AWS_SECURITY_TOKEN"]
            .into_iter()
            .filter(|name| std::env::var_os(name).is_some());
        Some(
            tokens
                .map(|name| (name.to_owned(), String::new()))
                .chain(variables)
                .collect(),
        )
    }

    /// Sets the defaults that follow from its stores.
    pub(super) fn adapt_to_stores(&mut self) {
        let is_replicated = self
            .groups
            .iter()
            .any(|group| group.store.is_some() && group.count > Some(1));
        if self.has_stores() && !is_replicated && !self.reports_leader() && self.failover == Failover::Unknown
        {
            self.failover = Failover::Never;
        }
        for store in self.groups.iter().filter_map(ProcessGroup::included_store) {
            self.hunt
                .skip
                .extend(store.unsafe_faults.iter().map(|name| (*name).to_owned()));
        }
    }

    /// Whether no role but an included store has a disk, so that crash states would test the store's recovery.
    pub fn has_only_store_data(&self) -> bool {
        let mut others = self
            .groups
            .iter()
            .filter(|group| group.included_store().is_none());
        self.has_stores() && !others.any(|group| group.uses("data"))
    }
}

impl Validator<'_> {
    pub(super) fn check_stores(&mut self) {
        let groups = &self.system_file.groups;
        for store in groups.iter().filter(|group| group.store.is_some()) {
            let name = &store.name;
            let what = if store.main_port().is_none() && store.included_store().is_none() {
                format!("`protocol` needs to know the port of {name}\nhint: name it http or client")
            } else if groups.iter().all(|group| group.store.is_some()) {
                format!(
                    "no role uses the store {name}\nhint: add a [role.NAME] whose `start` runs your service"
                )
            } else {
                continue;
            };
            self.add_problem(Some(store.line), what);
        }
    }
}

#[cfg(test)]
mod tests;
