//! Guesses from names whose code a function is. A wrong guess only changes how often the function is chosen.

use crate::host::failpoints::Origin;

const RUNTIME_NAMESPACES: &str = "std core alloc hashbrown __rustc __gnu_cxx";

const LIBRARY_NAMESPACES: &str = "tokio mio futures hyper http h2 axum tower tonic prost serde bytes rand regex log tracing \
    rustls boost absl fmt google grpc asio je tcmalloc";

/// Parts of the names of Go packages that rarely hold state. Network faults and pauses already delay such code.
const STATELESS_PACKAGES: [&str; 8] = [
    "http",
    "rpc",
    "transport",
    "metric",
    "stats",
    "trace",
    "util",
    "/vendor/",
];

fn lists(words: &str, word: &str) -> bool {
    words.split(' ').any(|known| known == word)
}

/// The origin of a demangled C, C++ or Rust function; `None` for the language's runtime.
pub(super) fn of_native(name: &str, is_in_executable: bool) -> Option<Origin> {
    let path = name.trim_start_matches(['<', '&']).trim_start_matches("mut ");
    let namespace = path.split(':').next().unwrap_or_default();
    // A blanket implementation, such as `<T as core::any::Any>::type_id`, belongs to its trait.
    let namespace = namespace.rsplit(' ').next().unwrap_or_default();
    if lists(RUNTIME_NAMESPACES, namespace) {
        None
    } else if lists(
        LIBRARY_NAMESPACES,
        namespace.split('_').next().unwrap_or_default(),
    ) {
        Some(Origin::Library)
    } else {
        Some(if is_in_executable {
            Origin::Own
        } else {
            Origin::Component
        })
    }
}

/// Whether a Go function is outside the standard library, whose import paths have no domain, and is not an initializer.
pub(super) fn is_go_candidate(name: &str, main_package: &str) -> bool {
    let root = go_package(name).split('/').next().unwrap_or_default();
    let is_standard = !root.contains('.') && root != "main" && main_package.split('/').next() != Some(root);
    let is_generated = name.starts_with("type:") || name.starts_with("type..") || name.starts_with("go:");
    !is_standard && !is_generated && !name.ends_with(".init") && !name.contains(".init.")
}

/// The origin of a Go function, by how much of its import path it shares with the main package.
pub(super) fn of_go(name: &str, main_package: &str) -> Origin {
    let package = go_package(name);
    let method = name.rsplit('.').next().unwrap_or_default();
    if package.ends_with("pb")
        || STATELESS_PACKAGES.iter().any(|part| package.contains(part))
        || ["String", "Len", "Less", "Swap"].contains(&method)
    {
        return Origin::Library;
    }
    let project = main_package
        .split("/cmd/")
        .next()
        .unwrap_or_default()
        .split('/')
        .take(3);
    let shared = package
        .split('/')
        .zip(project.clone())
        .take_while(|(one, other)| one == other)
        .count();
    // On a shared host, the owner is the second part of the path.
    let owner = if main_package.starts_with("git") { 2 } else { 1 };
    if package == "main" || shared == project.count() {
        Origin::Own
    } else if shared >= owner || main_package.is_empty() {
        Origin::Component
    } else {
        Origin::Library
    }
}

fn go_package(name: &str) -> &str {
    let name = name.split(['[', '(']).next().unwrap_or_default();
    let last = name.rfind('/').unwrap_or(0);
    &name[..name[last..].find('.').map_or(name.len(), |dot| last + dot)]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn go_functions_are_classified_by_their_import_paths() {
        let main = "github.com/acme/kv/cmd/kvd";
        for (name, expected) in [
            ("main.run", Some(Origin::Own)),
            ("github.com/acme/kv/wal.(*Log).Sync", Some(Origin::Own)),
            ("github.com/acme/raft.(*Node).Step", Some(Origin::Component)),
            ("github.com/acme/kv/kvpb.(*Entry).Size", Some(Origin::Library)),
            ("github.com/other/log.Info", Some(Origin::Library)),
            ("net/http.(*conn).serve", None),
            ("slices.Sort[github.com/acme/kv.Key]", None),
            ("type..eq.github.com/acme/kv.Key", None),
        ] {
            assert_eq!(
                is_go_candidate(name, main).then(|| of_go(name, main)),
                expected,
                "{name}"
            );
        }
    }

    #[test]
    fn runtimes_are_left_out() {
        assert_eq!(of_native("<T as core::any::Any>::type_id", true), None);
        assert_eq!(
            of_native("<kv::Log as core::ops::Drop>::drop", true),
            Some(Origin::Own)
        );
        assert_eq!(of_native("serde_json::from_str", true), Some(Origin::Library));
    }
}
