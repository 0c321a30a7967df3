CREATE TABLE IF NOT EXISTS `redlock_fence` (
	resource   BINARY(16) PRIMARY KEY,
	fence      BIGINT NOT NULL,
	owner      BINARY(16) NOT NULL,
	claimed_at DATETIME(6) NOT NULL
) ENGINE = InnoDB
