CREATE TABLE IF NOT EXISTS "redlock_fence" (
	resource   BLOB PRIMARY KEY,
	fence      INTEGER NOT NULL,
	owner      BLOB NOT NULL,
	claimed_at INTEGER NOT NULL
) WITHOUT ROWID
