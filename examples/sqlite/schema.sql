-- With small pages and random positions, consecutive commits write different pages.
PRAGMA page_size = 512;
PRAGMA journal_mode = WAL;
CREATE TABLE IF NOT EXISTS sets (key, position, value, PRIMARY KEY (key, position)) WITHOUT ROWID;
