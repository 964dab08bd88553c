//! The system files that ship with Perjury.

/// Name and text of each.
const SHIPPED: &[(&str, &str)] = &[
    ("etcd", include_str!("../systems/etcd.toml")),
    ("mariadb", include_str!("../systems/mariadb.toml")),
    ("postgres", include_str!("../systems/postgres.toml")),
    ("redis", include_str!("../systems/redis.toml")),
    ("seaweedfs", include_str!("../systems/seaweedfs.toml")),
    ("zookeeper", include_str!("../systems/zookeeper.toml")),
];

/// The names of the shipped files.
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
