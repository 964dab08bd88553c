//! Deletes a range of SurrealKV while another transaction updates a key in it. Fails if both commit.

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let folder = std::env::args().nth(1).ok_or("pass an empty folder")?;
    let tree = surrealkv::TreeBuilder::new().with_path(folder.into()).build()?;
    // A range that starts at the key is the control.
    for start in ["b", "a"] {
        let mut setup = tree.begin()?;
        setup.set("b", "old")?;
        setup.commit().await?;
        let (mut updater, mut deleter) = (tree.begin()?, tree.begin()?);
        assert!(updater.get("b")?.is_some() && deleter.get("b")?.is_some());
        updater.set("b", "new")?;
        deleter.delete_range(start, "z")?;
        updater.commit().await?;
        assert!(
            deleter.commit().await.is_err(),
            "both committed, with a range from {start}"
        );
    }
    Ok(())
}
