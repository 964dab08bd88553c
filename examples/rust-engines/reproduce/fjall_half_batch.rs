//! Commits a batch while two iterators of Fjall are open. Fails if `range` returns a part of it; `iter` is the control.

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let folder = std::env::args().nth(1).ok_or("pass an empty folder")?;
    let database = fjall::Database::builder(folder).open()?;
    let keyspace = database.keyspace("test", Default::default)?;
    let write = |value: &str| {
        let mut batch = database.batch();
        for key in ["a", "b", "c", "d"] {
            batch.insert(&keyspace, key, value);
        }
        batch.commit()
    };
    write("0")?;
    let iterators = [keyspace.iter(), keyspace.range("a".."z")]
        .map(|mut entries| entries.next().into_iter().chain(entries));
    write("1")?;
    let values = iterators
        .map(|entries| String::from_iter(entries.map(|entry| char::from(entry.value().unwrap()[0]))));
    assert_eq!(values, ["0000", "0000"], "the values from iter and range");
    Ok(())
}
