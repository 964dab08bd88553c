//! Nodes behind `exec`, with a script in place of Docker and addresses on loopback. `.ci/hosts` tests SSH and partitions.

use std::os::unix::fs::symlink;

use libtest_mimic::Failed;

use super::{expect, perjury, store_file, write};

/// Passes standard input on only with `-i`, as Docker does. Only n1 lacks the program.
const DOCKER: &str = r#"
[ "$2" = -i ] || exit 1
[ "$3" = n4 ] && { echo "No such container: $3" >&2; exit 1; }
[ "$3" = n1 ] || PATH="$PWD:$PATH"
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

fn test(replaced: (&str, &str), options: &str) -> Result<(Option<i32>, String), Failed> {
    run(
        replaced,
        &format!("test --system ./mykv.toml --rate 100 --seed 7 --time-limit 8s {options}"),
    )
}

/// Runs a command on the store with one replacement in its system file, and checks that nothing is left on the hosts.
fn run(replaced: (&str, &str), line: &str) -> Result<(Option<i32>, String), Failed> {
    let temporary = tempfile::tempdir()?;
    let folder = temporary.path();
    std::fs::write(folder.join("docker"), DOCKER)?;
    std::fs::create_dir(folder.join("remote tmp"))?;
    symlink(env!("CARGO_BIN_EXE_perjury"), folder.join("perjury"))?;
    let text = store_file("none")?
        .replace("[node]\n", PLACEMENT)
        .replace("{{ shared }}", &folder.display().to_string());
    write(folder, &text.replacen(replaced.0, replaced.1, 1))?;
    let found = perjury(folder, &line.split_whitespace().collect::<Vec<_>>())?;
    match std::fs::read_dir(folder.join("remote tmp"))?.next() {
        Some(left) => Err(format!("{left:?} was left behind: {}", found.1).into()),
        None => Ok(found),
    }
}

pub fn passes() -> Result<(), Failed> {
    expect(run(("", ""), "try ./mykv.toml")?, 0, &["no mistake found"])?;
    expect(
        test(("", ""), "--nemesis kill,pause --interval 1s")?,
        0,
        &["linearizable"],
    )
}

pub fn refuses() -> Result<(), Failed> {
    for (replaced, options, code, words) in [
        (("", ""), "--nemesis packets-loss", 254, "streams, not packets"),
        (("", ""), "--network namespaces", 254, "on other hosts"),
        (("", ""), "--nodes 5", 254, "of the 5 nodes, but has 4"),
        (("{{ data }}", "{{ shared }}"), "", 254, "no shared directory"),
        (("{{ name }}", "{{ nmae }}"), "", 254, "mykv.toml:1: `exec`"),
        (("[node]", "[node]\nhosts = [\"a\"]"), "", 254, "at the top"),
        (("127.3.0.1", "a"), "", 254, "IPv4 addresses"),
        (("[\"docker\"]", "[\"gone\"]"), "", 254, "`copy` lists gone"),
        (("", ""), "--nodes 4", 255, "No such container: n4"),
        (("127.3.0.2", "127.3.0.1"), "", 255, "the same address"),
        (
            ("start  = \"", "start = \"sh -c 'echo last words' "),
            "",
            255,
            "last words",
        ),
    ] {
        expect(test(replaced, options)?, code, &[words])?;
    }
    Ok(())
}
