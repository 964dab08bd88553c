//! Tests of files with a store.

use std::path::Path;

use super::*;
use crate::system_file::layout::Layout;

const SERVICE: &str =
    "[role.api]\nstart = 'api {{ http.listen }} {{ db.url }}'\n[client]\nread = 'GET /{{ key }}'\n";

fn parse(store: &str, rest: &str) -> Result<SystemFile, String> {
    let text = format!("[role.db]\n{store}\n{rest}");
    SystemFile::parse("x.toml", Path::new("."), &text, &BTreeMap::new())
        .map_err(|problems| problems.to_string())
}

#[test]
fn a_store_gives_its_url_to_the_service_and_gets_no_clients() {
    for (name, url) in [
        ("postgres", "postgresql://perjury:p"),
        ("redis", "redis://:p"),
        ("s3", "http://127"),
    ] {
        let file = parse(&format!("store = '{name}'"), SERVICE).unwrap();
        let layout = Layout::placeholder(&file, Path::new("/d")).unwrap();
        let context = layout.build_context(&file, &layout.processes[1]);
        let [store, service] = &file.groups[..] else {
            panic!("two roles")
        };
        assert!(
            file.render(&service.start, &context).unwrap().contains(url),
            "{name}"
        );
        assert!(file.serves_clients(service) && !file.serves_clients(store));
        assert!(file.is_caller(service) && !file.is_caller(store));
        assert_eq!((file.failover, store.start.line), (Failover::Never, 1));
        let environment = file.launch(1, Path::new("/d"), &context).unwrap().env;
        assert_eq!(
            environment.get("AWS_SECRET_ACCESS_KEY"),
            layout.password.as_ref().filter(|_| name == "s3")
        );
        assert_eq!(
            file.store_obstacle(FaultSort::DiskLoseUnsynced).is_some(),
            name == "s3"
        );
    }
}

#[test]
fn a_setup_follows_that_of_the_store() {
    let file = parse("store = 's3'\nsetup = 'load {{ db.bucket }}'", SERVICE).unwrap();
    let setup = file.groups[0].setup.as_ref().unwrap().template.source();
    assert!(setup.starts_with("PUT") && setup.ends_with("\nload {{ db.bucket }}"));
}

#[test]
fn mistakes_are_named() {
    let client = |lines| format!("{SERVICE}{lines}");
    for (store, rest, expected) in [
        ("store = 'mysql'", client(""), "2: unknown store"),
        (
            "store = 'redis'\ncount = 2",
            client(""),
            "3: `count` cannot be used",
        ),
        ("start = 'x'\nprotocol = 'sql'", client(""), "3: unknown protocol"),
        (
            "start = 'x'\nprotocol = 'http'",
            client(""),
            "needs to know the port",
        ),
        (
            "store = 'redis'",
            SERVICE.replace("db.url", "db.bucket"),
            "has no `bucket`",
        ),
        (
            "store = 'redis'",
            SERVICE.replace("role.api", "role.server"),
            "rename the role",
        ),
        (
            "store = 'redis'",
            "[client]\ndriver = 'x'".to_owned(),
            "no role uses",
        ),
        (
            "store = 'redis'",
            client("idempotent = 'read'"),
            "cannot be resent",
        ),
        (
            "store = 'redis'",
            client("idempotent = 'enqueue'"),
            "exactly-once",
        ),
        ("store = 'redis'", client("idempotent = 'add'"), "does not define"),
        (
            "store = 'redis'",
            client("idempotent = 'delete'\ndelete = 'DELETE /{{ key }}'"),
            "needs {{ request_id }}",
        ),
        (
            "store = 'redis'",
            client("delete = 'DELETE /{{ key }}/{{ request_id }}'"),
            "`idempotent`",
        ),
    ] {
        let problems = parse(store, &rest).expect_err(expected);
        assert!(problems.contains(expected), "{problems}");
    }
}
