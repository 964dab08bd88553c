//! What `setup` leaves behind is not the store's failure.

use libtest_mimic::{Failed, Trial};

use super::{expect, perjury, store_file, write};

pub fn trials() -> Vec<Trial> {
    vec![
        Trial::test(
            "setup: a login that a restart invalidated is renewed, or excuses the store",
            lost_login,
        ),
        Trial::test(
            "setup: a request that may still take effect is awaited",
            late_request,
        ),
    ]
}

fn test(file: &str, nemesis: &str) -> Result<(Option<i32>, String), Failed> {
    let folder = tempfile::tempdir()?;
    write(
        folder.path(),
        &file.replace("[node]", "[node]\nfailover = 'never'\nstart_timeout = '4s'"),
    )?;
    let line = format!(
        "test --system ./mykv.toml --nodes 1 --rate 100 -t 4s --recovery-limit 3s --seed 1 -n {nemesis}"
    );
    perjury(folder.path(), &Vec::from_iter(line.split(' ')))
}

fn lost_login() -> Result<(), Failed> {
    let client = "[client]\nsetup = 'POST /login'\nfrom_setup.token = 'json.token'";
    let file = store_file("has-sessions")?
        .replace("[client]", client)
        .replace("/{{ key }}", "/{{ token }}/{{ key }}");
    expect(test(&file, "kill")?, 2, &["renew_login"])?;
    let lasting = file.replace("[client]", "[client]\nrenew_login = 'never'");
    let (code, output) = test(&lasting, "kill")?;
    assert!(
        matches!(code, Some(1 | 2)) && !output.contains("from_setup"),
        "{output}"
    );
    let renewing = file.replace("[client]", "[client]\nrenew_login = 'POST /login'");
    expect(test(&renewing, "kill")?, 0, &[])
}

fn late_request() -> Result<(), Failed> {
    let file = store_file("none")?.replace("[client]", "[client]\nsetup = 'POST /reset'");
    expect(test(&file, "none")?, 0, &["may still take effect"])
}
