package e2e

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"quorumta/bench/harness"
	"quorumta/smtp/smtptest"
)

// routing matches the routers section of a configuration.
var routing = regexp.MustCompile(`(?m)^routers:.*\n( .*\n)+`)

// routeToMailboxes returns an edit that routes mail for them.example to the given transport.
func routeToMailboxes(transport string) func(string, []byte) []byte {
	return func(name string, config []byte) []byte {
		rows := "transports:\n  - {name: boxes, " + transport + "}\n" +
			"routers:\n  - {name: local, if: rcpt.domain == \"them.example\", accept: boxes}\n  - {name: internet, mx: {}}\n"
		return quickRetry(name, routing.ReplaceAllLiteral(config, []byte(rows)))
	}
}

// Local mail is accepted while Dovecot is down, and one node dies before it has delivered any. All of it
// arrives once by LMTP and can be read over IMAP and POP3.
func TestLocalMailSurvivesFailureOfAcceptingNode(t *testing.T) {
	t.Parallel()
	boxes := smtptest.DovecotMailboxes(t, "anna@them.example", "otto@them.example")
	c := startCluster(t, harness.ClusterOptions{Nodes: 3, Edit: routeToMailboxes("lmtp: {socket: " + boxes.Socket + "}")})
	waitFor(t, "each node to lead a shard, so that it keeps mail that it takes", func(ctx context.Context) bool {
		var s harness.ClusterStatus
		if c.Query(ctx, &s, "cluster", "status") != nil {
			return false
		}
		leaders := map[string]bool{}
		for _, shard := range s.Shards {
			leaders[shard.Leader] = true
		}
		return len(leaders) == 3 && !leaders[""]
	})
	const each = 10
	for i, n := range c.Nodes {
		for k := range each {
			text := fmt.Sprintf("Subject: letter\r\n\r\nletter %d of %d\r\n", k, i)
			for _, to := range []string{"anna@them.example", "otto@them.example"} {
				if err := testSubmit(n.SMTP, "me@client.example", to, text); err != nil {
					t.Fatal(err)
				}
			}
		}
	}
	victim := c.Nodes[0]
	waitFor(t, "attempts that find no Dovecot", func(context.Context) bool {
		n, err := victim.CountInLog(boxes.Socket)
		return err == nil && n > 0
	})
	victim.Kill()
	boxes.Start(t)
	waitEmpty(t, c)
	for _, user := range []string{"anna@them.example", "otto@them.example"} {
		for protocol, messages := range map[string][]string{"IMAP": boxes.IMAP(t, user), "POP3": boxes.POP3(t, user)} {
			seen := map[string]int{}
			for _, m := range messages {
				_, body, _ := strings.Cut(m, "\r\n\r\n")
				seen[body]++
			}
			for i := range c.Nodes {
				for k := range each {
					if body := fmt.Sprintf("letter %d of %d\r\n", k, i); seen[body] != 1 {
						t.Errorf("%s has %q %d times over %s, want 1", user, body, seen[body], protocol)
					}
				}
			}
			if len(messages) != each*len(c.Nodes) {
				t.Errorf("%s has %d messages over %s, want one for each submission", user, len(messages), protocol)
			}
		}
	}
}

// A router's hosts can use LMTP. A full mailbox fails only its own recipient, the retry rule makes that final,
// and the sender learns the reason.
func TestLMTPToHosts(t *testing.T) {
	t.Parallel()
	boxes := smtptest.DovecotMailboxes(t, "anna@them.example", "full@them.example bytes=500", "me@them.example")
	boxes.Start(t)
	rows := "transports:\n  - {name: boxes, lmtp: {}}\n" +
		"routers:\n  - {name: local, hosts: [\"" + boxes.Address + "\"], transport: boxes}\n"
	c := startCluster(t, harness.ClusterOptions{Nodes: 1, Edit: func(_ string, config []byte) []byte {
		text := replaceOnce(t, string(routing.ReplaceAllLiteral(config, []byte(rows))), "retry:\n", "retry:\n  - {name: full, errors: [quota], steps: []}\n")
		return []byte(text)
	}})
	text := "Subject: letter\r\n\r\n" + strings.Repeat("0123456789\r\n", 100)
	for _, to := range []string{"anna@them.example", "full@them.example"} {
		if err := testSubmit(c.Nodes[0].SMTP, "me@them.example", to, text); err != nil {
			t.Fatal(err)
		}
	}
	waitEmpty(t, c)
	for user, want := range map[string]string{"anna@them.example": text, "me@them.example": "Status: 5.2.2"} {
		got := boxes.IMAP(t, user)
		if len(got) != 1 || !strings.Contains(got[0], want) {
			t.Errorf("mailbox of %s = %q, want exactly the expected message", user, got)
		}
	}
	if got := boxes.POP3(t, "full@them.example"); len(got) > 0 {
		t.Errorf("the full mailbox has %q, want nothing", got)
	}
}
