package databases

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
)

func startPostgres(noSync bool) (*server, error) {
	binary, err := find("postgres", "postgresql", "/usr/lib/postgresql/*/bin")
	if err != nil {
		return nil, err
	}
	return start(program{
		setup: []string{filepath.Join(filepath.Dir(binary), "initdb"), "--pgdata=data", "--username=postgres", "--auth=trust", "--no-sync",
			"--encoding=UTF8", "--locale=C"},
		command: func(_, port string) ([]string, error) {
			return []string{binary, "-D", "data", "-h", host, "-p", port, "--unix_socket_directories=", "--max_connections=500",
				fmt.Sprint("--fsync=", !noSync)}, nil
		},
		ready: "ready to accept connections",
		stop:  syscall.SIGQUIT, // KILL would leave its shared memory behind
	})
}

const pgBouncerConfig = `[databases]
* = host=%[1]s port=%[2]s user=postgres
[pgbouncer]
listen_addr = %[1]s
listen_port = %[3]s
unix_socket_dir =
auth_type = any
pool_mode = transaction
max_client_conn = 500
ignore_startup_parameters = extra_float_digits
`

func startPgBouncer(postgresAddr string) (*server, error) {
	binary, err := find("pgbouncer", "pgbouncer", "/usr/sbin")
	if err != nil {
		return nil, err
	}
	_, postgresPort, err := net.SplitHostPort(postgresAddr)
	if err != nil {
		return nil, err
	}
	return start(program{
		command: func(dir, port string) ([]string, error) {
			config := filepath.Join(dir, "pgbouncer.ini")
			return []string{binary, config}, os.WriteFile(config, fmt.Appendf(nil, pgBouncerConfig, host, postgresPort, port), 0o644)
		},
		ready: "process up",
		stop:  syscall.SIGKILL,
	})
}

func startMariaDB(noSync bool, flags []string) (*server, error) {
	binary, err := find("mariadbd", "mariadb-server", "/usr/sbin")
	if err != nil {
		return nil, err
	}
	install, err := find("mariadb-install-db", "mariadb-server", "/usr/bin")
	if err != nil {
		return nil, err
	}
	flush := "1"
	if noSync {
		flush = "0"
	}
	return start(program{
		// In a shared tmpdir, servers delete each other's tables.
		setup: []string{install, "--no-defaults", "--datadir=./data", "--auth-root-authentication-method=normal", "--skip-test-db",
			"--skip-name-resolve", "--innodb-log-file-size=16M", "--tmpdir=."},
		command: func(dir, port string) ([]string, error) {
			return append([]string{binary, "--no-defaults", "--datadir=" + filepath.Join(dir, "data"), "--tmpdir=" + dir, "--socket=socket", "--bind-address=" + host,
				"--port=" + port, "--skip-name-resolve", "--innodb-stats-persistent=0", "--innodb-log-file-size=16M",
				"--max-connections=500", "--character-set-server=utf8mb4", "--innodb-flush-log-at-trx-commit=" + flush}, flags...), nil
		},
		ready: "ready for connections",
		stop:  syscall.SIGKILL,
	})
}

// find returns the path of a binary in PATH, or else in the last directory that matches the
// pattern. If there is none, the error matches exec.ErrNotFound.
func find(name, debianPackage, pattern string) (string, error) {
	elsewhere, _ := filepath.Glob(filepath.Join(pattern, name))
	slices.Reverse(elsewhere)
	for _, candidate := range append([]string{name}, elsewhere...) {
		if path, err := exec.LookPath(candidate); err == nil {
			return filepath.EvalSymlinks(path)
		}
	}
	return "", fmt.Errorf("%s: %w: install it (apt-get install %s)", name, exec.ErrNotFound, debianPackage)
}
