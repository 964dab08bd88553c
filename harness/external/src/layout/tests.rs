//! Tests of the variables in templates.

use perjury_nemesis::FaultSort;
use perjury_runner::Failover;

use super::*;
use perjury_inject::net::LoopbackNet;
use perjury_system_file::Template;

#[test]
fn a_port_is_known_to_all_processes_of_its_node() {
    let text = r#"
            [node.store]
            start = "store {{ tcp.port }}"
            [node.gate]
            start = "gate {{ http.listen }} {{ tcp.host }}:{{ tcp.port }}"
            [client]
            read = "GET /{{ key }}"
        "#;
    let system_file = SystemFile::parse("x.toml", Path::new("/"), text, &BTreeMap::new()).expect("valid");
    let layout = Layout::new(&system_file, 2, Path::new("/d"), &mut LoopbackNet::default()).expect("ports");
    let gate = layout.processes.iter().find(|process| process.name == "gate2");
    let gate = gate.expect("the second node has one");
    let start = &system_file.groups[gate.group].start.template;
    let filled = start
        .fill(&layout.build_context(&system_file, gate))
        .expect("filled");
    let tcp = layout.processes[1].ports["tcp"].announced;
    assert_eq!(filled, format!("gate {} {tcp}", gate.ports["http"].listen));
}

#[test]
fn templates_can_use_the_addresses_of_all_nodes() {
    let text = r#"
            [node]
            start = "x {{ raft.listen }} {{ http.port }} {{ data }}"
            [client]
            read = "GET /{{ key }}"
        "#;
    let system_file = SystemFile::parse("x.toml", Path::new("/"), text, &BTreeMap::new()).expect("valid");
    let layout = Layout::new(&system_file, 3, Path::new("/d"), &mut LoopbackNet::default()).expect("ports");
    let second = &layout.processes[1];
    let port = |node: usize, name: &str| layout.processes[node].ports[name].listen;
    let filled = |text: &str| {
        let context = layout.build_context(&system_file, second);
        Template::parse(text).expect("a template").fill(&context)
    };
    for (text, expected) in [
        ("{{ name }} {{ index }} {{ data }}", "n2 2 /d/n2".to_owned()),
        (
            "{{ raft }} {{ raft.listen.host }}",
            format!("{} 127.0.0.1", port(1, "raft")),
        ),
        (
            "{{ others.http }} {{ all|length }}",
            format!("{},{} 3", port(0, "http"), port(2, "http")),
        ),
        ("{{ all.http.port }}", {
            let ports = [0, 1, 2].map(|node| port(node, "http").port().to_string());
            ports.join(",")
        }),
        (
            "{{ all[0].http }} {{ all|each('{name}={raft.port}', ' ') }}",
            format!(
                "{} n1={} n2={} n3={}",
                port(0, "http"),
                port(0, "raft").port(),
                port(1, "raft").port(),
                port(2, "raft").port()
            ),
        ),
    ] {
        assert_eq!(filled(text), Ok(expected), "{text}");
    }
    let problem = filled("{{ all.grpc }}").expect_err("there is none");
    assert!(problem.contains("all.grpc"), "{problem}");
}

#[test]
fn a_store_gives_its_url_to_the_service_and_gets_no_clients() {
    const SERVICE: &str = "[role.api]\nstart = 'api {{ http.listen }} {{ db.url }}'";
    for (name, url) in [
        ("postgres", "postgresql://perjury:p"),
        ("redis", "redis://:p"),
        ("s3", "http://127"),
    ] {
        let file = SystemFile::parse_cluster(
            "x.toml",
            Path::new("."),
            &format!("[role.db]\nstore = '{name}'\n{SERVICE}"),
            &BTreeMap::new(),
        )
        .unwrap();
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
        let environment = launch(&file, 1, Path::new("/d"), &context).unwrap().env;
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
