package e2e

import (
	"context"
	"errors"
	"fmt"
	"net/smtp"
	"net/textproto"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	"quorumta/bench/harness"
)

// awaitNodeDown waits until the observer's status shows the named node as down.
func awaitNodeDown(t *testing.T, observer *harness.Node, name string) {
	t.Helper()
	waitFor(t, name+" to be down", func(ctx context.Context) bool {
		var status struct {
			Nodes []struct {
				Name  string
				Alive bool
			}
		}
		if observer.Query(ctx, &status, "cluster", "status") != nil {
			return false
		}
		for _, n := range status.Nodes {
			if n.Name == name {
				return !n.Alive
			}
		}
		return false
	})
}

// revokeRelaying applies a version that stops relaying to else.example, and has a table that takes a while to load. Local
// clients remain ours, so that they also wait if the returning node loses its shards for a moment.
func revokeRelaying(t *testing.T, n *harness.Node) {
	t.Helper()
	var table strings.Builder
	for i := range 300_000 {
		fmt.Fprintf(&table, "sender%d.example REJECT\n", i)
	}
	old, err := os.ReadFile(n.Config)
	if err != nil {
		t.Fatal(err)
	}
	const loopback = "    - {name: loopback, if: client.ip in nets.loopback, do: accept}"
	text := replaceOnce(t, string(old), loopback,
		"    - {name: access, verdict: lookups.access.find(sender)}\n    - {name: revoked, if: rcpt.domain == \"else.example\", do: reject}\n"+loopback)
	text += "lookups: [{name: access, file: access}]\n"
	err = errors.Join(os.WriteFile(filepath.Join(filepath.Dir(n.Config), "access"), []byte(table.String()), 0o600), os.WriteFile(n.Config, []byte(text), 0o600))
	if err != nil {
		t.Fatal(err)
	}
	must(t, "apply", "--force", "--config", n.Config)
}

func TestReturningNodeDoesNotRelayUnderItsOldPolicy(t *testing.T) {
	t.Parallel()
	c := startCluster(t, harness.ClusterOptions{Nodes: 3, Smarthost: "127.0.0.1:9", Edit: shortDrain})
	n3 := c.Nodes[2]
	session, err := smtp.Dial(n3.SMTP)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = session.Close() }()
	if err := errors.Join(session.Hello("client.example"), n3.Signal(syscall.SIGSTOP)); err != nil {
		t.Fatal(err)
	}
	awaitNodeDown(t, c.Nodes[0], n3.Name)
	revokeRelaying(t, c.Nodes[0])
	if err := n3.Signal(syscall.SIGCONT); err != nil {
		t.Fatal(err)
	}
	var clients sync.WaitGroup
	for name, submit := range map[string]func() error{
		"an open session":  func() error { return errors.Join(session.Mail("a@client.example"), session.Rcpt("b@else.example")) },
		"a new connection": func() error { return testSubmit(n3.SMTP, "a@client.example", "b@else.example", "\r\nhello\r\n") },
	} {
		clients.Go(func() {
			err := submit()
			if reply, ok := errors.AsType[*textproto.Error](err); !ok || reply.Code != 550 {
				t.Errorf("%s got %v, want it to wait for the 550 of the new policy", name, err)
			}
		})
	}
	clients.Wait()
}

func TestLoneNodeSaysUnknown(t *testing.T) {
	t.Parallel()
	c := startCluster(t, harness.ClusterOptions{Nodes: 3, Smarthost: "127.0.0.1:9", Edit: shortDrain})
	n := c.Nodes[0]
	if err := testSubmit(n.SMTP, "a@client.example", "b@else.example", "\r\nhello\r\n"); err != nil {
		t.Fatal(err)
	}
	var list struct{ Messages []struct{ ID string } }
	if err := n.Query(t.Context(), &list, "queue", "list"); err != nil || len(list.Messages) != 1 {
		t.Fatalf("queue list = %+v, %v, want one message", list, err)
	}
	id := list.Messages[0].ID
	missing := id[:len(id)-6] + "000000"
	awaitReplication(t, c)
	mustFail(t, 1, "no such message", "queue", "show", missing, "--config", n.Config)
	c.Nodes[1].Kill()
	c.Nodes[2].Kill()
	waitFor(t, "the quorum to be lost", func(context.Context) bool {
		_, _, status := command(t, "cluster", "status", "--config", n.Config)
		return status == 75
	})
	var commands sync.WaitGroup
	for line, output := range map[string]string{
		"queue show " + id:                                "b@else.example",
		"queue show " + missing:                           "",
		"queue edit " + missing + " --add c@else.example": "",
		"queue resend " + id:                              "",
		"events --since 1h --id " + id:                    "accepted",
		"app list":                                        "APPLICATION",
		"app show billing":                                "billing",
		"suppression list":                                "ADDRESS",
		"site show else.example":                          "",
	} {
		commands.Go(func() {
			out, errs, status := command(t, append(strings.Fields(line), "--config", n.Config)...)
			if status != 75 || !strings.Contains(errs, "unknown") || !strings.Contains(out, output) {
				t.Errorf("%s: status %d, want 75, \"unknown\" and the output %q:\n%s%s", line, status, output, out, errs)
			}
		})
	}
	commands.Wait()
}
