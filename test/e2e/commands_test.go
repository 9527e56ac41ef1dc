package e2e

import (
	"context"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"quorumta/bench/harness"
	"quorumta/internal/testenv"
)

// Both the version command and the --version flag print the version.
func TestVersionIsPrinted(t *testing.T) {
	t.Parallel()
	for _, arg := range []string{"version", "--version"} {
		out := must(t, arg)
		if name, version, _ := strings.Cut(strings.TrimSpace(out), " "); name != "quorumta" || version == "" || strings.Contains(version, "\n") {
			t.Errorf("%s printed %q, want one line: quorumta VERSION", arg, out)
		}
	}
}

// defaultPathScript runs its arguments with the directory $FROM mounted at /etc/quorumta.
const defaultPathScript = `set -e
mount --make-rprivate /
mount -t tmpfs tmpfs /etc
mkdir /etc/quorumta
echo nameserver 127.0.0.1 >/etc/resolv.conf
mount --bind "$FROM" /etc/quorumta
exec "$@"
`

// Without --config, commands use /etc/quorumta/quorumta.yaml.
func TestDefaultConfigurationPathIsUsed(t *testing.T) {
	t.Parallel()
	testenv.RequireRoot(t, "to have an /etc of its own")
	inPlace := func(cmd *exec.Cmd, dir string) {
		cmd.Args = append([]string{"unshare", "--mount", "/bin/sh", "-c", defaultPathScript, "sh"}, cmd.Args...)
		cmd.Path, cmd.Env = "/usr/bin/unshare", append(cmd.Environ(), "FROM="+dir)
	}
	c := startPreparedCluster(t, harness.ClusterOptions{Nodes: 1, Launch: func(_ string, cmd *exec.Cmd) error {
		dir := filepath.Dir(cmd.Args[len(cmd.Args)-1])
		cmd.Args = cmd.Args[:2] // binary serve
		inPlace(cmd, dir)
		return cmd.Start()
	}}, func(*testing.T, string) {})
	cmd := exec.CommandContext(t.Context(), binary, "check")
	inPlace(cmd, filepath.Dir(c.Nodes[0].Config))
	if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), "/etc/quorumta/quorumta.yaml is fine") {
		t.Errorf("check = %v, output %s; want the default file reported as fine", err, out)
	}
}

// "site show" with a mistyped name fails instead of printing nothing.
func TestSiteShowFailsForUnknownName(t *testing.T) {
	t.Parallel()
	c := startPreparedCluster(t, harness.ClusterOptions{Nodes: 1}, func(*testing.T, string) {})
	config := c.Nodes[0].Config
	mustFail(t, 1, "no deliveries, suspensions or throttling for nobody.example", "site", "show", "nobody.example", "--config", config)
	waitFor(t, "the suspension to be accepted", func(context.Context) bool {
		_, _, status := command(t, "site", "suspend", "known.example", "--domain", "--reason", "a test", "--config", config)
		return status == 0
	})
	waitFor(t, "the site to be known", func(context.Context) bool {
		out, _, status := command(t, "site", "show", "known.example", "--config", config)
		return status == 0 && strings.Contains(out, "a test")
	})
}

// With one of three nodes running, the status must not claim that mail is flowing.
func TestStatusWithoutLeaders(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "cluster")
	c, err := newCluster(t, harness.ClusterOptions{Binary: binary, Dir: dir, Nodes: 3})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	if err := c.Nodes[0].Start(); err != nil {
		t.Fatal(err)
	}
	var out, output string
	waitFor(t, "the node to answer", func(context.Context) bool {
		var status int
		out, output, status = command(t, "cluster", "status", "--config", c.Nodes[0].Config)
		return strings.Contains(out, "SHARD") && status == 75
	})
	if !strings.Contains(output, "no leader for any shard") || strings.Contains(out, "mail is still flowing") {
		t.Errorf("cluster status printed\n%s%s\nwant an error that no shard has a leader", out, output)
	}
}

// A standalone node has no peer to transfer leadership to, so it must not warn about that.
func TestLoneNodeStopsWithoutWarning(t *testing.T) {
	t.Parallel()
	n := startPreparedCluster(t, harness.ClusterOptions{Nodes: 1}, func(*testing.T, string) {}).Nodes[0]
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	if err := n.Stop(ctx); err != nil {
		t.Fatal(err)
	}
	stopped, err := n.CountInLog("node stopped")
	warned, failed := n.CountInLog("failed to transfer leadership of some shards")
	if err != nil || failed != nil || stopped != 1 || warned != 0 {
		t.Errorf("logged the stop %d times and the warning %d times (errors: %v, %v), want 1 and 0", stopped, warned, err, failed)
	}
}

// A user who cannot switch to other users can run check, which reports what it could not verify. A node run by
// that user does not start.
func TestCheckByAnOrdinaryUser(t *testing.T) {
	t.Parallel()
	testenv.RequireRoot(t, "to become others")
	ordinary, other := testenv.RequireUser(t, "base-passwd", "daemon"), testenv.RequireUser(t, "base-passwd", "nobody")
	testenv.RequireAccessible(t, filepath.Dir(binary))
	dir := filepath.Join(t.TempDir(), "cluster")
	c, err := newCluster(t, harness.ClusterOptions{Binary: binary, Dir: dir, Nodes: 1, Edit: func(_ string, config []byte) []byte {
		return append(config, "\ntransports:\n  - {name: boxes, maildir: {path: '\"/m\"', user: "+other.Username+"}}\n"...)
	}})
	if err != nil {
		t.Fatal(err)
	}
	testenv.MakeAccessible(t, dir)
	if out, err := exec.Command("chown", "-R", ordinary.Username+":", dir).CombinedOutput(); err != nil {
		t.Fatalf("chown failed: %v: %s", err, out)
	}
	uid, _ := strconv.ParseUint(ordinary.Uid, 10, 32)
	gid, _ := strconv.ParseUint(ordinary.Gid, 10, 32)
	for verb, want := range map[string]string{
		"check": "could not check whether the node can act as user nobody",
		"serve": "lacks permission to deliver as nobody",
	} {
		ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
		cmd := exec.CommandContext(ctx, binary, verb, "--config", c.Nodes[0].Config)
		cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}}
		out, err := cmd.CombinedOutput()
		cancel()
		if (err == nil) != (verb == "check") || !strings.Contains(string(out), want) || !strings.Contains(string(out), "quorumta.yaml:") {
			t.Errorf("%s = %v, output %s; want a located permission message, and success only for check", verb, err, out)
		}
	}
}
