package e2e

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"quorumta/bench/harness"
	"quorumta/internal/testenv"
	"quorumta/sendmail/submit"
)

// ownHost is a script that runs its arguments with the sendmail spool directory in place and the directory
// $FROM mounted at /etc/quorumta.
const ownHost = `set -e
mount --make-rprivate /
for dir in /etc /run /var/spool; do mount -t tmpfs tmpfs $dir; done
mkdir /etc/quorumta
echo nameserver 127.0.0.1 >/etc/resolv.conf
mkdir -m 3733 /var/spool/quorumta
mount --bind "$FROM" /etc/quorumta
exec "$@"
`

// Mail from local programs is accepted even if the configuration has no listener for it, and check warns about
// the missing listener.
func TestProgramsWithoutListener(t *testing.T) {
	t.Parallel()
	testenv.RequireRoot(t, "to have an /etc, a /run and a /var/spool of its own")
	inDir := func(cmd *exec.Cmd, dir string) *exec.Cmd {
		cmd.Args = append([]string{"unshare", "--mount", "/bin/sh", "-c", ownHost, "sh"}, cmd.Args...)
		cmd.Path, cmd.Env = "/usr/bin/unshare", append(cmd.Environ(), "FROM="+dir)
		return cmd
	}
	var node *exec.Cmd
	c := startCluster(t, harness.ClusterOptions{Nodes: 1, Launch: func(_ string, cmd *exec.Cmd) error {
		dir := filepath.Dir(cmd.Args[len(cmd.Args)-1])
		cmd.Args = cmd.Args[:2] // binary serve
		node = inDir(cmd, dir)
		return node.Start()
	}})
	config := c.Nodes[0].Config

	dir := submit.DropDir(fmt.Sprintf("/proc/%d/root/var/spool/quorumta", node.Process.Pid))
	text := strings.NewReader("Subject: x\r\n\r\nx\r\n")
	if err := dir.Put(&submit.Message{
		ID: "x1", At: time.Now(), From: "root", To: []string{"waited@them.example"}, Content: io.NewSectionReader(text, 0, text.Size()),
	}); err != nil {
		t.Fatal(err)
	}
	sendmail := filepath.Join(t.TempDir(), "sendmail")
	if err := os.Symlink(binary, sendmail); err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), "nsenter", "--mount", "--target", fmt.Sprint(node.Process.Pid), sendmail, "at-once@them.example")
	cmd.Stdin = strings.NewReader("Subject: x\n\nx\n")
	if out, err := cmd.CombinedOutput(); err != nil || len(out) > 0 {
		t.Errorf("sendmail = %v, output %s; want silent success", err, out)
	}
	if events := must(t, "events", "--config", config); !strings.Contains(events, `"to":["at-once@them.example"]`) {
		t.Errorf("the events lack the message from sendmail: %s", events)
	}
	waitFor(t, "the spooled message to be accepted", func(context.Context) bool {
		return strings.Contains(must(t, "events", "--config", config), `"to":["waited@them.example"]`)
	})
	check := inDir(exec.CommandContext(t.Context(), binary, "check"), filepath.Dir(config))
	if out, err := check.CombinedOutput(); err != nil || !strings.Contains(string(out), "no listener is configured for mail from local programs") {
		t.Errorf("check = %v, output %s; want a warning about the missing listener", err, out)
	}
}
