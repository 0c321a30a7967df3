CREATE TABLE IF NOT EXISTS "redlock_fence" (
	resource   BYTEA PRIMARY KEY,
	fence      BIGINT NOT NULL,
	owner      BYTEA NOT NULL,
	claimed_at TIMESTAMPTZ NOT NULL
)
