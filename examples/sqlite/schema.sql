-- With small pages and random positions, consecutive commits write different pages.
PRAGMA page_size = 512;
PRAGMA journal_mode = WAL;
CREATE TABLE IF NOT EXISTS sets (key, position, value, PRIMARY KEY (key, position)) WITHOUT ROWID;

-- Commits differ in size, as in most applications: each also stores a blob of 256 bytes to 32 KB.
CREATE TABLE IF NOT EXISTS blobs (data);
CREATE TRIGGER IF NOT EXISTS add_blob AFTER INSERT ON sets BEGIN
  INSERT INTO blobs VALUES (zeroblob(256 << (random() & 7)));
END;
