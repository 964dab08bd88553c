//! Fields with other names, and formats without real time.

use super::{assert_exit, perjury};

#[test]
fn fields_are_mapped_ignored_or_listed() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let table = "client,op,reg,v,start,end,latency\nann,write,x,1,1,2,1\nbob,read,y,1,3,4,1\n";
    std::fs::write(folder.path().join("h.csv"), table).expect("a file");
    let steps = "{:process :c1 :type :invoke :f :txn :txn [[:append :x 1] [:r :x nil]] :host 1}\n\
                 {:process :c1 :type :ok :f :txn :txn [[:append :x 1] [:r :x [1]]]}\n";
    std::fs::write(folder.path().join("h.edn"), steps).expect("a file");
    for (arguments, code, words) in [
        ("h.csv", 254, "--field value=v"),
        ("h.csv --field value=v", 254, "--field key=reg"),
        (
            "h.csv --field value=v --field key=reg",
            1,
            r#"fields not used: "latency""#,
        ),
        (
            "h.csv --field value=v --ignore-field reg --json",
            0,
            r#""unused_fields":["latency"]"#,
        ),
        ("h.csv --field value", 254, "ROLE=NAME"),
        ("h.csv --field valeu=v", 254, "unknown role"),
        ("h.edn", 0, r#"process "c1" is 1 · fields not used: "host""#),
        ("h.edn --field key=nowhere", 254, "no such field"),
    ] {
        assert_exit(
            &mut perjury(folder.path(), &format!("check {arguments}")),
            code,
            &[words],
        );
    }
}

#[test]
fn history_without_real_time_is_checked_by_session_order_even_when_stored() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    for (name, session, code) in [("apart", 1, 0), ("together", 0, 1)] {
        let file = format!("w(0,1,0,0)\nr(0,0,{session},1)\n");
        std::fs::write(folder.path().join(name), file).expect("a file");
        let check = |arguments: &str, code, word| {
            assert_exit(
                &mut perjury(folder.path(), &format!("check {arguments}")),
                code,
                &[word],
            )
        };
        check(
            &format!("{name} --store {name}-runs"),
            code,
            "strong-session-serializable: ",
        );
        check(
            &format!("{name}-runs/latest"),
            code,
            "strong-session-serializable: ",
        );
        check(
            &format!("{name} --format plume --isolation serializable"),
            0,
            "format plume",
        );
        check(
            &format!("{name} --isolation strict-serializable"),
            254,
            "needs real time",
        );
        check(&format!("{name} --model multi-register"), 254, "rw-register");
    }
}
