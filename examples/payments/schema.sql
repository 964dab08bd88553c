CREATE TABLE IF NOT EXISTS requests (id uuid PRIMARY KEY);
CREATE TABLE IF NOT EXISTS payments (account text NOT NULL, invoice bigint NOT NULL);
CREATE INDEX IF NOT EXISTS payments_by_account ON payments (account);
