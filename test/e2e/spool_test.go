package e2e

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"quorumta/bench/harness"
	"quorumta/internal/testenv"
	"quorumta/sendmail/submit"
)

// Mail that the sendmail command spooled while no node was running is accepted once, as sent by its local
// user.
func TestSpooledMailIsSent(t *testing.T) {
	t.Parallel()
	dir, err := os.MkdirTemp("", "drops") // socket paths must be short
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	subdir := submit.DropDir(filepath.Join(dir, "waits"))
	if err := os.Mkdir(string(subdir), 0o700); err != nil {
		t.Fatal(err)
	}
	text := strings.NewReader("Subject: x\r\n\r\nx\r\n")
	for _, id := range []string{"x1", "x2", "x3"} {
		if err := subdir.Put(&submit.Message{
			ID: id, At: time.Now(), From: "root", To: []string{"b@them.example"}, Content: io.NewSectionReader(text, 0, text.Size()),
		}); err != nil {
			t.Fatal(err)
		}
	}
	listeners, rules := regexp.MustCompile(`(?m)^limits:`), regexp.MustCompile(`(?m)^  rcpt:.*\n`)
	c := startCluster(t, harness.ClusterOptions{Nodes: 1, Edit: func(_ string, config []byte) []byte {
		config = listeners.ReplaceAll(config,
			[]byte("  - {name: local, address: "+dir+"/smtp, submission: {domain: web1.example, drop: "+string(subdir)+"}}\nlimits:"))
		return rules.ReplaceAll(config, []byte("  rcpt:\n    - {name: accounts, if: client.login == \"root\" && client.listener == \"local\", do: accept}\n"))
	}})
	testenv.Retry(t, time.Minute, 100*time.Millisecond, func() error {
		names, err := subdir.Names()
		if err != nil {
			t.Fatal(err)
		}
		if len(names) > 0 {
			return fmt.Errorf("spool still contains %v, want it empty", names)
		}
		return nil
	})
	if out := must(t, "events", "--config", c.Nodes[0].Config); strings.Count(out, `"from":"root@web1.example"`) != 3 {
		t.Errorf("events printed\n%s\nwant 3 messages from root@web1.example", out)
	}
}
