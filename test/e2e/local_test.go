package e2e

import (
	"context"
	"net"
	"os"
	"os/user"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	gosmtp "github.com/emersion/go-smtp"

	"quorumta/bench/harness"
)

// An operator can suspend the mail that a local user submits through a Unix socket.
func TestLocalMailIsSuspendedByItsAccount(t *testing.T) {
	t.Parallel()
	dir, err := os.MkdirTemp("", "local") // socket paths must be short
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	path := filepath.Join(dir, "smtp")
	listeners, rules := regexp.MustCompile(`(?m)^limits:`), regexp.MustCompile(`(?m)^  rcpt:.*\n`)
	c := startCluster(t, harness.ClusterOptions{Nodes: 1, Edit: func(_ string, config []byte) []byte {
		config = listeners.ReplaceAll(config, []byte("  - {name: local, address: "+path+", banner: Local}\nlimits:"))
		return rules.ReplaceAll(config, []byte("  rcpt:\n    - {name: accounts, if: client.login != \"\", do: accept}\n"))
	}})
	me, err := user.Current()
	if err != nil {
		t.Fatal(err)
	}
	must(t, "site", "suspend", me.Username, "--login", "--reason", "it was hacked", "--config", c.Nodes[0].Config)
	conn, err := net.Dial("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	client := gosmtp.NewClient(conn)
	defer func() { _ = client.Close() }()
	var id []string
	waitFor(t, "a queued message", func(context.Context) bool { // delivery learns of a suspension after a short delay
		if err := client.SendMail("a@us.example", []string{"b@them.example"}, strings.NewReader("Subject: x\r\n\r\nx\r\n")); err != nil {
			t.Fatal(err)
		}
		id = regexp.MustCompile(`"id": ?"(\w+)"`).FindStringSubmatch(must(t, "queue", "list", "--config", c.Nodes[0].Config, "--json"))
		return id != nil
	})
	awaitExplanation(t, c.Nodes[0].Config, id[1], `waits for a suspension to end \(login `+me.Username+` is suspended by .*: it was hacked`)
}
