//! Project rules that the compiler does not check: dependencies between crates, and coding conventions.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

tests! {
    []: dependencies_point_one_way,
        pure_crates_have_no_io_dependencies,
        pure_crates_use_no_io_clock_or_global_rng,
        internal_crates_are_documented_as_internal,
        module_imports_are_acyclic,
        readers_have_no_import_cycle_of_more_than_three_files,
        applying_a_mapping_imports_no_inference,
        commands_print_only_through_cli_stdout,
        engine_and_environments_do_not_print,
        external_clusters_can_run_in_virtual_time;
}

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .parent()
        .expect("the workspace")
        .to_owned()
}

/// Each crate's folder, and the other crates that it may depend on.
const ALLOWED_DEPENDENCIES: [(&str, &str); 26] = [
    ("checker", "core readers"),
    ("checker/core", ""),
    ("checker/readers", "core"),
    ("nemesis", ""),
    ("nemesis/disk", ""),
    ("nemesis/inject", "disk nemesis relay"),
    ("nemesis/relay", ""),
    ("workloads", "core"),
    ("verdict", "core nemesis workloads"),
    ("harness/runner", "core nemesis verdict workloads"),
    ("harness/runtime", ""),
    ("results", "core nemesis verdict workloads"),
    (
        "harness/engine",
        "core disk model nemesis results runner runtime verdict workloads",
    ),
    ("workloads/model", "core workloads"),
    (
        "harness/system-file",
        "core model nemesis runner verdict workloads",
    ),
    (
        "harness/clients",
        "core runner runtime system-file verdict workloads",
    ),
    (
        "harness/external",
        "clients core disk engine inject model nemesis relay results runner runtime system-file verdict workloads",
    ),
    (
        "harness/maelstrom",
        "core engine inject nemesis results runner runtime verdict workloads",
    ),
    (
        "harness/search",
        "clients core engine external inject nemesis results runner system-file verdict workloads",
    ),
    ("systems", ""),
    ("systems/generals", "nemesis systems"),
    ("systems/mining", ""),
    (
        "harness/simulator",
        "core nemesis runner systems verdict workloads",
    ),
    (
        "harness/simulator/api",
        "core engine nemesis results runner simulator systems",
    ),
    (
        "harness/bundled",
        "core engine inject nemesis results runner sim simulator systems workloads",
    ),
    (
        "harness",
        "checker clients engine external generals inject maelstrom mining model nemesis node results runner search simulator system-file systems verdict workloads",
    ),
];

/// Crates that do no I/O: these may not depend on anything that does.
const WITHOUT_IO: [&str; 10] = [
    "verdict",
    "checker/core",
    "checker/readers",
    "systems",
    "nemesis",
    "systems/generals",
    "systems/mining",
    "workloads",
    "harness/runner",
    "harness/simulator",
];
const IO_CRATES: [&str; 8] = [
    "tokio",
    "axum",
    "reqwest",
    "hyper",
    "nix",
    "rustix",
    "tempfile",
    "indicatif",
];

fn dependencies(folder: &str) -> Vec<String> {
    let manifest = root().join(folder).join("Cargo.toml");
    let text = std::fs::read_to_string(&manifest).expect("a manifest");
    let table: toml::Table = text.parse().expect("TOML");
    let mut names = Vec::new();
    for section in ["dependencies", "build-dependencies"] {
        if let Some(dependencies) = table.get(section).and_then(toml::Value::as_table) {
            names.extend(dependencies.keys().cloned());
        }
    }
    if let Some(targets) = table.get("target").and_then(toml::Value::as_table) {
        for target in targets.values() {
            if let Some(dependencies) = target.get("dependencies").and_then(toml::Value::as_table) {
                names.extend(dependencies.keys().cloned());
            }
        }
    }
    names
}

fn dependencies_point_one_way() {
    let allowed: BTreeMap<_, _> = ALLOWED_DEPENDENCIES.into_iter().collect();
    for (folder, permitted) in &allowed {
        for name in dependencies(folder) {
            if let Some(dependency) = name.strip_prefix("perjury-") {
                assert!(
                    permitted.split(' ').any(|name| name == dependency),
                    "{folder} must not depend on {dependency}"
                );
            }
            assert_ne!(name, "perjury", "no crate may depend on the harness");
        }
    }
    let manifest = std::fs::read_to_string(root().join("Cargo.toml")).expect("the workspace's manifest");
    let table: toml::Table = manifest.parse().expect("TOML");
    let members = table["workspace"]["members"].as_array().expect("members");
    for member in members {
        let member = member.as_str().expect("a folder");
        assert!(
            allowed.contains_key(member) || member.starts_with("examples/"),
            "add {member} to ALLOWED_DEPENDENCIES"
        );
    }
}

fn pure_crates_have_no_io_dependencies() {
    for folder in WITHOUT_IO {
        for name in dependencies(folder) {
            assert!(
                !IO_CRATES.contains(&name.as_str()),
                "{folder} depends on {name}, which does I/O"
            );
        }
    }
}

fn sources(folder: &Path, found: &mut Vec<PathBuf>) {
    for entry in std::fs::read_dir(folder).expect("a folder") {
        let path = entry.expect("an entry").path();
        let name = path
            .file_name()
            .and_then(|name| name.to_str())
            .unwrap_or_default();
        if path.is_dir() && !name.starts_with('.') && name != "target" {
            sources(&path, found);
        } else if name.ends_with(".rs") {
            found.push(path);
        }
    }
}

fn pure_crates_use_no_io_clock_or_global_rng() {
    // Only `src`: tests and benchmarks may read a clock. clippy.toml bans the calls; this also bans the types.
    const BANNED: [&str; 5] = ["std::fs", "std::net", "std::process", "thread_rng", "SystemTime"];
    let mut files = Vec::new();
    for folder in WITHOUT_IO {
        sources(&root().join(folder).join("src"), &mut files);
    }
    for file in files {
        let text = std::fs::read_to_string(&file).expect("a source file");
        for banned in BANNED {
            assert!(!text.contains(banned), "{} uses {banned}", file.display());
        }
    }
}

fn internal_crates_are_documented_as_internal() {
    for (folder, _) in ALLOWED_DEPENDENCIES {
        let page = std::fs::read_to_string(root().join(folder).join("src/lib.rs")).expect("a library");
        assert_eq!(
            page.contains("This crate is internal"),
            !["checker", "harness", "harness/simulator/api"].contains(&folder),
            "{folder}"
        );
    }
}

/// The names that follow `prefix` in the paths of a file's code. Comments, unit tests and re-exports do not count.
fn imported_modules(text: &str, prefix: &str) -> Vec<String> {
    let lines = text
        .lines()
        .take_while(|line| *line != "#[cfg(test)]")
        .map(str::trim);
    let code: String = lines
        .filter(|line| !line.starts_with("//") && !line.starts_with("pub use"))
        .collect();
    let head = |path: &str| {
        path.trim()
            .chars()
            .take_while(|c| c.is_alphanumeric() || *c == '_')
            .collect()
    };
    let mut names = Vec::new();
    for path in code.split(prefix).skip(1) {
        match path.strip_prefix('{').and_then(|group| group.split_once(';')) {
            Some((group, _)) => names.extend(group.split(',').map(head)),
            None => names.push(head(path)),
        }
    }
    names
}

fn module_imports_are_acyclic() {
    let crates = ALLOWED_DEPENDENCIES.map(|(folder, _)| (format!("{folder}/src"), "crate::"));
    let modules = [
        ("harness/src/api", "crate::api::"),
        ("harness/src/cli", "crate::cli::"),
    ]
    .map(|(folder, prefix)| (folder.to_owned(), prefix));
    let mut found = 0;
    for (folder, prefix) in crates.into_iter().chain(modules) {
        let source = root().join(&folder);
        let mut files = Vec::new();
        sources(&source, &mut files);
        let mut imports: BTreeSet<(String, String)> = BTreeSet::new();
        for file in files {
            let path = file
                .strip_prefix(&source)
                .expect("a file of the crate")
                .with_extension("");
            let module = path.iter().next().expect("a name").to_string_lossy().into_owned();
            let text = std::fs::read_to_string(&file).expect("a source file");
            let mut others = imported_modules(&text, prefix);
            let depth = path.iter().filter(|part| *part != "mod").count();
            others.extend(imported_modules(&text, &"super::".repeat(depth.max(1))));
            imports.extend(others.into_iter().map(|other| (module.clone(), other)));
        }
        imports.retain(|(from, to)| from != to);
        found += imports.len();
        // Remove the edges of sources and sinks until only cycles remain.
        for _ in 0..imports.len() {
            let (importers, imported): (BTreeSet<_>, BTreeSet<_>) = imports.iter().cloned().unzip();
            imports.retain(|(from, to)| imported.contains(from) && importers.contains(to));
        }
        assert!(imports.is_empty(), "a cycle in {folder}: {imports:?}");
    }
    assert!(found > 500, "only {found} imports were found");
}

/// The files of the readers that each one imports from, by their paths without `.rs` and `/mod`.
fn imports_of_readers() -> BTreeMap<String, BTreeSet<String>> {
    let (source, mut files) = (root().join("checker/readers/src"), Vec::new());
    sources(&source, &mut files);
    let module = |file: &PathBuf| {
        let path = file
            .strip_prefix(&source)
            .expect("a file of the crate")
            .with_extension("");
        path.to_string_lossy().trim_end_matches("/mod").to_owned()
    };
    let modules = BTreeSet::from_iter(files.iter().map(module));
    let import = regex::Regex::new(r"(?m)^use ([\w:]+)(?:\{([^;]*)\})?;").expect("a valid pattern");
    let imports = files.iter().map(|file| {
        let (own, text) = (
            module(file),
            std::fs::read_to_string(file).expect("a source file"),
        );
        let resolve = |path: String| {
            let mut parts = Vec::from_iter(own.split('/'));
            for part in path.split("::") {
                match part {
                    "crate" => parts.clear(),
                    "super" => _ = parts.pop(),
                    name => parts.push(name),
                }
            }
            let mut prefixes = (1..=parts.len()).rev().map(|length| parts[..length].join("/"));
            prefixes
                .find(|prefix| modules.contains(prefix))
                .filter(|other| *other != own)
        };
        let paths = import.captures_iter(&text).flat_map(|found| {
            let names = found.get(2).map_or("", |group| group.as_str()).split(',');
            Vec::from_iter(names.map(|name| format!("{}{}", &found[1], name.trim())))
        });
        (own.clone(), BTreeSet::from_iter(paths.filter_map(resolve)))
    });
    imports.collect()
}

fn readers_have_no_import_cycle_of_more_than_three_files() {
    let mut reached = imports_of_readers();
    assert!(reached.values().flatten().count() > 300);
    for through in Vec::from_iter(reached.keys().cloned()) {
        let further = reached[&through].clone();
        for others in reached.values_mut().filter(|others| others.contains(&through)) {
            others.extend(further.iter().cloned());
        }
    }
    for (file, others) in &reached {
        let cycle = Vec::from_iter(others.iter().filter(|other| reached[*other].contains(file)));
        assert!(cycle.len() <= 3, "{cycle:?}");
    }
}

fn applying_a_mapping_imports_no_inference() {
    let mut imports = imports_of_readers();
    imports.retain(|file, _| file.starts_with("formats/apply/"));
    assert!(imports.len() >= 3);
    for (file, others) in imports {
        assert!(
            !others.iter().any(|other| other.starts_with("formats/infer")),
            "{file}: {others:?}"
        );
    }
}

fn commands_print_only_through_cli_stdout() {
    let mut files = Vec::new();
    sources(&root().join("harness/src/cli"), &mut files);
    for file in files.iter().filter(|file| !file.ends_with("stdout.rs")) {
        let text = std::fs::read_to_string(file).expect("a source file");
        for banned in ["stdout().lock()", "println!("] {
            assert!(
                !text.contains(banned),
                "{} uses {banned}; use cli::stdout::lock",
                file.display()
            );
        }
    }
}

fn engine_and_environments_do_not_print() {
    let mut files = Vec::new();
    for folder in [
        "harness/clients",
        "harness/engine",
        "harness/external",
        "harness/maelstrom",
        "harness/search",
        "harness/bundled/src/testing",
    ] {
        sources(&root().join(folder), &mut files);
    }
    // The built-in driver is a separate process that speaks the driver protocol on stdout.
    for file in files.iter().filter(|file| !file.ends_with("built_in.rs")) {
        let text = std::fs::read_to_string(file).expect("a source file");
        for banned in ["println!(", "io::stderr()", "io::stdout()", "clap::"] {
            assert!(
                !text.contains(banned),
                "{} uses {banned}; send an Event",
                file.display()
            );
        }
    }
}

fn external_clusters_can_run_in_virtual_time() {
    // These wait for pipes, disks and programs, which a simulation does not have or does not schedule.
    const IN_REAL_TIME: [&str; 4] = [
        "checker.rs",
        "environment/logs.rs",
        "outside_reads.rs",
        "recording.rs",
    ];
    let banned = regex::Regex::new(
        r"use std::time::.*Instant|std::thread::(spawn|sleep)|use std::(thread|sync::.*mpsc)",
    );
    let (banned, mut files) = (banned.expect("a valid pattern"), Vec::new());
    sources(&root().join("harness/external/src"), &mut files);
    for file in files
        .iter()
        .filter(|file| !IN_REAL_TIME.iter().any(|name| file.ends_with(name)))
    {
        let text = std::fs::read_to_string(file).expect("a source file");
        assert_eq!(
            banned.find(&text).map(|found| found.as_str()),
            None,
            "{}: use perjury_runtime",
            file.display()
        );
    }
}
