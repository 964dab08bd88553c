//! Requests and setup reach a node that accepts them.

use libtest_mimic::{Failed, Trial};

use super::{expect, perjury, run_try, store_file, write};

pub fn trials() -> Vec<Trial> {
    vec![
        Trial::test(
            "routing: try accepts followers that reject requests",
            rejecting_followers,
        ),
        Trial::test("routing: try accepts one leader per shard", several_leaders),
        Trial::test(
            "routing: a driver or the client protocol reports the leader",
            leader_queries,
        ),
        Trial::test("routing: url can name the leader", leader_in_url),
        Trial::test(
            "routing: leader is checked, and may be a setting",
            leader_is_checked,
        ),
        Trial::test("routing: setup finds a node that accepts it", setup_moves_on),
        Trial::test("routing: only one node has the client port", one_client_port),
    ]
}

const TEST: &[&str] = &[
    "test",
    "--system",
    "./mykv.toml",
    "--rate",
    "100",
    "--time-limit",
    "2s",
];

fn rejecting_followers() -> Result<(), Failed> {
    let found = run_try(
        "last-leads",
        ("[client]", "[client]\nfail = \"'not leader' in text\""),
    )?;
    expect(found, 0, &["no mistake found", "n3 leads"])
}

fn several_leaders() -> Result<(), Failed> {
    expect(run_try("all-lead", ("", ""))?, 0, &["one leader per shard"])
}

fn leader_in_url() -> Result<(), Failed> {
    let folder = tempfile::tempdir()?;
    let client = "[client]\nurl = \"http://{{ leader.http }}\"\nsetup = \"PUT /kv/{{ leader.name }} 1\"";
    write(
        folder.path(),
        &store_file("last-leads")?.replace("[client]", client),
    )?;
    expect(
        perjury(folder.path(), &["try", "./mykv.toml"])?,
        0,
        &["no mistake found"],
    )?;
    expect(perjury(folder.path(), TEST)?, 0, &["linearizable"])
}

/// n1 never responds, n2 knows no leader, and n3 leads.
const LEADER_DRIVER: &str = r#"read hello; echo '{"hello":1,"ops":["leader"]}'
while read -r line; do
  case "$line" in
    *'"node":"n2"'*) echo "${line%%,*}"',"ok":true}' ;;
    *'"node":"n3"'*) echo "${line%%,*}"',"ok":true,"value":true}' ;;
  esac
done"#;

fn leader_queries() -> Result<(), Failed> {
    let folder = tempfile::tempdir()?;
    let shows = |words: &str| match perjury(folder.path(), &["try", "./mykv.toml"])? {
        (_, output) if output.contains(words) => Ok(()),
        (_, output) => Err(Failed::from(output)),
    };
    let file = store_file("last-leads")?;
    let (nodes, clients) = file.split_once("[client]").ok_or("no clients")?;
    let through_client = nodes.replace("GET /", "client: GET /");
    write(
        folder.path(),
        &format!("{through_client}[client]\nurl = 'http://{{{{ leader.http }}}}'{clients}"),
    )?;
    shows("n3 leads")?;
    let nodes = nodes.replace("leader =", "leader = 'driver: leader' #");
    write(
        folder.path(),
        &format!("{nodes}[client]\ndriver = 'sh driver.sh'"),
    )?;
    std::fs::write(folder.path().join("driver.sh"), LEADER_DRIVER)?;
    shows("n3 leads")?;
    std::fs::write(
        folder.path().join("driver.sh"),
        LEADER_DRIVER.replace("leader", "read"),
    )?;
    shows("does not list \"leader\"")
}

fn leader_is_checked() -> Result<(), Failed> {
    let folder = tempfile::tempdir()?;
    let file = store_file("none")?.replace("leader =", "# leader =");
    write(
        folder.path(),
        &format!("{file}url = \"http://{{{{ leader.http }}}}\""),
    )?;
    expect(
        perjury(folder.path(), TEST)?,
        254,
        &["mykv.toml:9: `url` uses {{ leader }}"],
    )?;
    write(folder.path(), &file.replace("/kv/", "/{{ leader }}/"))?;
    expect(
        perjury(folder.path(), &[TEST, &["--set", "leader=kv"]].concat())?,
        0,
        &[],
    )
}

fn setup_moves_on() -> Result<(), Failed> {
    let both = "setup = \"PUT /kv/a 1\"\n[client]\nsetup = \"PUT /kv/b 1\"";
    expect(
        run_try("last-leads", ("[client]", both))?,
        0,
        &["no mistake found"],
    )
}

fn one_client_port() -> Result<(), Failed> {
    let kinds = "[node.idle]\nstart = \"sleep 600\"\n[node.store]\ncount = 1";
    let folder = tempfile::tempdir()?;
    write(
        folder.path(),
        &(store_file("none")?.replace("[node]", kinds) + "url = 'http://{{ http }}'"),
    )?;
    expect(
        perjury(folder.path(), &["try", "./mykv.toml"])?,
        0,
        &["no mistake found"],
    )
}
