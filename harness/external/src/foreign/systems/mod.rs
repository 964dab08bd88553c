//! The descriptions that come with the program, found by name.

use std::collections::BTreeMap;
use std::path::Path;

use super::description::{Description, Problems};

/// Name and text of each.
const SHIPPED: &[(&str, &str)] = &[
    ("etcd", include_str!("etcd.toml")),
    ("mariadb", include_str!("mariadb.toml")),
    ("postgres", include_str!("postgres.toml")),
    ("redis", include_str!("redis.toml")),
    ("zookeeper", include_str!("zookeeper.toml")),
];

/// The names of the systems that are described here.
pub fn names() -> impl Iterator<Item = &'static str> {
    SHIPPED.iter().map(|(name, _)| *name)
}

/// The text of a shipped file.
pub fn text_of(name: &str) -> Option<&'static str> {
    SHIPPED
        .iter()
        .find(|(shipped, _)| *shipped == name)
        .map(|(_, text)| *text)
}

/// What `list` shows for a system whose documentation guarantees less than what its tests check by default.
pub fn weaker_guarantee(name: &str) -> Option<&'static str> {
    match name {
        "redis" => Some("none across a failover; tested as linearizable"),
        "zookeeper" => Some("linearizable writes; linearizable reads only after a write"),
        _ => None,
    }
}

/// The description of this name, or in the file that is named: a path has a slash or ends in `.toml`.
///
/// # Errors
/// Everything that is wrong with the description.
pub fn find(name: &str, settings: &BTreeMap<String, String>) -> Option<Result<Description, Problems>> {
    if name.contains('/') || name.ends_with(".toml") {
        return Some(Description::load(Path::new(name), settings));
    }
    let text = text_of(name)?;
    let here = std::env::current_dir().unwrap_or_default();
    Some(Description::parse(&format!("{name}.toml"), &here, text, settings))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::foreign::protocol::secrets::Secrets;

    #[test]
    fn what_is_shipped_is_well() {
        for name in names() {
            match find(name, &BTreeMap::new()) {
                Some(Ok(description)) => {
                    assert_eq!(description.name, name);
                    assert!(
                        Secrets::of(&description, None).is_empty(),
                        "{name} has a fixed password"
                    );
                    assert!(!description.about.is_empty() && description.install.is_some());
                }
                Some(Err(problems)) => panic!("{problems}"),
                None => panic!("{name} is not found"),
            }
        }
    }
}
