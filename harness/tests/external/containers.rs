//! Nodes behind `exec`, with a script in place of Docker and addresses on loopback. `.ci/hosts` tests SSH and partitions.

use super::system::{TEST, TRY, store};
use crate::framework::{HARNESS, Outcome, Sandbox, USAGE};

tests! {
    [Linux]: a_correct_store_passes, unsupported_faults_are_rejected;
}

/// Passes standard input on only with `-i`, as Docker does. Only n1 lacks the program, which leads the sandbox's `PATH`.
const DOCKER: &str = r#"
[ "$2" = -i ] || exit 1
[ "$3" = n4 ] && { echo "No such container: $3" >&2; exit 1; }
[ "$3" = n1 ] && PATH=${PATH#*:}
export TMPDIR="$PWD/remote tmp"
shift 3
printf 'a banner without an end of line'
cd / && exec "$@"
"#;

const PLACEMENT: &str = r#"exec = "sh ./docker exec {{ name }}"
addresses = ["127.3.0.1", "127.3.0.2", "127.3.0.3", "127.3.0.4"]
copy = ["docker"]
[node]
failover = "never"
file."conf/empty" = ""
init = "test -s docker -a -f '{{ data }}/conf/empty'"
"#;

/// Runs a command on the store with one replacement in its system file, and checks that nothing is left on the hosts.
fn run((old, new): (&str, &str), line: &str) -> Outcome {
    let sandbox = Sandbox::new();
    let remote = sandbox.path("remote tmp");
    std::fs::create_dir(&remote).expect("a folder");
    sandbox.write("docker", DOCKER);
    store(&sandbox, "none")
        .replace("[node]\n", PLACEMENT)
        .replace("{{ shared }}", &sandbox.folder().to_string_lossy())
        .replace(old, new);
    let outcome = sandbox.run(line);
    let left = remote.read_dir().expect("a folder").next();
    assert!(left.is_none(), "{left:?} was left behind: {}", outcome.output);
    outcome
}

fn run_test(edit: (&str, &str), options: &str) -> Outcome {
    run(edit, &format!("{TEST} --seed 7 --time-limit 8s {options}"))
}

fn a_correct_store_passes(_: &Sandbox) {
    run(("", ""), TRY).expect(0, &["no mistake found"]);
    run_test(("", ""), "--nemesis kill,pause --interval 1s").expect(0, &["linearizable"]);
}

fn unsupported_faults_are_rejected(_: &Sandbox) {
    let exits = ("start  = \"", "start = \"sh -c 'echo last words' ");
    for (edit, options, exit, message) in [
        (("", ""), "--nemesis packets-loss", USAGE, "streams, not packets"),
        (("", ""), "--network namespaces", USAGE, "on other hosts"),
        (("", ""), "--nodes 5", USAGE, "of the 5 nodes, but has 4"),
        (("{{ data }}", "{{ shared }}"), "", USAGE, "no shared directory"),
        (("{{ name }}", "{{ nmae }}"), "", USAGE, "mykv.toml:1: `exec`"),
        (("[node]", "[node]\nhosts = [\"a\"]"), "", USAGE, "at the top"),
        (("127.3.0.1", "a"), "", USAGE, "IPv4 addresses"),
        (("[\"docker\"]", "[\"gone\"]"), "", USAGE, "`copy` lists gone"),
        (("", ""), "--nodes 4", HARNESS, "No such container: n4"),
        (("127.3.0.2", "127.3.0.1"), "", HARNESS, "the same address"),
        (exits, "", HARNESS, "last words"),
    ] {
        run_test(edit, options).expect(exit, &[message]);
    }
}
