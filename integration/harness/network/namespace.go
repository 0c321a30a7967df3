//go:build linux

package network

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

const (
	// resultEnv tells the child process of a case where to write its result.
	resultEnv = "REDLOCK_NETWORK_RESULT"
	caseLimit = 5 * time.Minute
	// stagger spreads the starts of cases, or all their pools would reconnect at the same instant.
	stagger = 5 * time.Second
)

// Require skips the test unless it can make namespaces with a firewall.
func Require(t testing.TB) {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("needs root, to make network namespaces")
	}
	for _, tool := range []string{"ip", "nft"} {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skipf("needs %s: apt-get install iproute2 nftables", tool)
		}
	}
	if out, err := runIsolated(exec.CommandContext(t.Context(), "nft", "list", "tables")); err != nil {
		t.Skipf("needs nftables in a namespace, and so CAP_SYS_ADMIN and CAP_NET_ADMIN: %v %s", err, out)
	}
}

// InChild returns whether this process was started by [Play], for one case.
func InChild() bool { return os.Getenv(resultEnv) != "" }

// inNamespace runs the test again in an isolated child process, and returns play's result there.
func inNamespace(t *testing.T, play func() Result) (r Result) {
	if InChild() {
		furnishNamespace(t)
		text, err := json.Marshal(play())
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(os.Getenv(resultEnv), text, 0o600))
		t.SkipNow() // the parent judges the result
	}
	time.Sleep(rand.N(stagger))
	self, err := os.Executable()
	require.NoError(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), caseLimit)
	defer cancel()
	dir := t.TempDir()
	file := filepath.Join(dir, "result.json")
	only := "^" + strings.ReplaceAll(regexp.QuoteMeta(t.Name()), "/", "$/^") + "$"
	cmd := exec.CommandContext(ctx, self, "-test.run", only)
	// The resolver of libc could ask a daemon outside the namespace.
	cmd.Env = append(os.Environ(), resultEnv+"="+file, "TMPDIR="+dir, "GODEBUG=netdns=go")
	out, err := runIsolated(cmd)
	require.NoError(t, err, "%s", out)
	text, err := os.ReadFile(file)
	require.NoError(t, err, "%s", out)
	require.NoError(t, json.Unmarshal(text, &r))
	return r
}

// runIsolated runs a command with a network and mounts of its own, and returns its output. These
// namespaces have no name, so they end with their last process, however the test ends.
func runIsolated(cmd *exec.Cmd) ([]byte, error) {
	// The kernel takes the end of the thread that forked for the parent's death.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	cmd.SysProcAttr = &syscall.SysProcAttr{
		// Go also makes all mounts private.
		Unshareflags: syscall.CLONE_NEWNET | syscall.CLONE_NEWNS,
		Pdeathsig:    syscall.SIGKILL,
	}
	return cmd.CombinedOutput()
}

// furnishNamespace gives a new namespace its only link, and its own resolv.conf.
func furnishNamespace(t *testing.T) {
	for _, kind := range []string{"net", "mnt"} {
		own, err := os.Readlink("/proc/self/ns/" + kind)
		require.NoError(t, err)
		parents, err := os.Readlink(fmt.Sprintf("/proc/%d/ns/%s", os.Getppid(), kind))
		require.NoError(t, err)
		require.NotEqual(t, parents, own, "%s is set outside a namespace of the test", resultEnv)
	}
	// With loopback's own sizes a whole script would be one packet, and seldom lost.
	command(t, "", "ip", "link", "set", "lo", "up", "mtu", "1500", "gso_max_segs", "1")

	conf := filepath.Join(t.TempDir(), "resolv.conf")
	text := "nameserver " + firstDNS + "\nnameserver " + secondDNS + "\nsearch .\n"
	require.NoError(t, os.WriteFile(conf, []byte(text), 0o644))
	require.NoError(t, syscall.Mount(conf, "/etc/resolv.conf", "", syscall.MS_BIND, ""))
	t.Cleanup(func() { _ = syscall.Unmount("/etc/resolv.conf", syscall.MNT_DETACH) })
}

// command returns the output of a program that must succeed.
func command(t testing.TB, input, name string, args ...string) string {
	cmd := exec.CommandContext(t.Context(), name, args...)
	cmd.Stdin = strings.NewReader(input)
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s %v: %s", name, args, out)
	return string(out)
}
