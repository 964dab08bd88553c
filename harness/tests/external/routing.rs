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
