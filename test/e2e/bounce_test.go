package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"quorumta/bench/harness"
	"quorumta/smtp/smtptest"
)

// An operator can bounce deferred mail from any node, and Postfix receives the DSNs. Mail with the null sender
// cannot be bounced. Each bounce is recorded in the history.
func TestQueueBounceReturnsMailToSenders(t *testing.T) {
	t.Parallel()
	server := smtptest.StartPostfix(t, "")
	rows := `routers:
  - {name: back, if: 'rcpt.domain == "them.example"', hosts: ["` + server.Address + `"]}
  - {name: dead, hosts: ["127.0.0.1:9"]}
`
	c := startCluster(t, harness.ClusterOptions{
		Nodes: 3, Edit: func(_ string, config []byte) []byte { return routing.ReplaceAllLiteral(config, []byte(rows)) },
	})
	var ids []string
	for i, from := range []string{"one@them.example", "two@them.example", "three@them.example", ""} {
		d := dialSMTP(t, c.Nodes[i%3].SMTP)
		ids = append(ids, d.sendMessage(from, "a@away.example", "", "Subject: stuck\r\n\r\nx"))
	}
	config := []string{"--config", c.Nodes[1].Config}
	waitFor(t, "all messages to be deferred", func(ctx context.Context) bool {
		var count harness.QueueCount
		return c.Query(ctx, &count, "queue", "count") == nil && count.Deferred == 4
	})
	bounce := func(args ...string) string {
		t.Helper()
		return must(t, append(append([]string{"queue", "bounce"}, args...), config...)...)
	}
	if out := bounce(ids[0], ids[1], "--reason", "the host is gone"); out != "bounce: 2 messages\n" {
		t.Errorf("queue bounce printed %q, want 2 messages", out)
	}
	mustFail(t, 1, "no sender", append([]string{"queue", "bounce", ids[3]}, config...)...)
	mustFail(t, 1, "no such message", append([]string{"queue", "bounce", ids[0]}, config...)...)
	mustFail(t, 2, "--all", append([]string{"queue", "bounce"}, config...)...)
	if out := bounce("--domain", "away.example"); out != "bounce: 1 messages\n" { // skips the message with the null sender
		t.Errorf("queue bounce --domain printed %q, want 1 message", out)
	}
	mustFail(t, 1, "nothing was bounced", append([]string{"queue", "bounce", "--domain", "away.example"}, config...)...)
	reported := 0
	for _, text := range server.AwaitMessages(t, 3) {
		if !strings.Contains(text, "Action: failed") || !strings.Contains(text, "a@away.example") {
			t.Errorf("DSN is\n%s\nwant a failure for a@away.example", text)
		}
		if strings.Contains(text, "the postmaster returned the message: the host is gone") {
			reported++
		}
	}
	if reported != 2 {
		t.Errorf("%d DSNs contain the reason, want 2", reported)
	}
	var events []string
	for line := range strings.Lines(must(t, append([]string{"events", "--id", ids[0]}, config...)...)) {
		var e struct{ Event, By, Why string }
		if err := json.Unmarshal([]byte(line), &e); err != nil {
			t.Fatal(err)
		}
		if e.Event == "bounced" && (e.By == "" || e.Why != "the host is gone") {
			t.Errorf("bounced event = %s, want the operator and the reason", line)
		}
		events = append(events, e.Event)
	}
	if all := strings.Join(events, " "); !strings.HasSuffix(all, "held bounced") {
		t.Errorf("events = %s, want them to end with: held bounced", all)
	}
}

const reports = `dsn:
  return: full
  max_body: 5KB
  templates: %s
  language: [{name: all, if: 'true', use: ours}]
  copy_to: boss@them.example
  suppress: [{name: spam, if: '"x-spam-flag" in header'}]
known_sites: {circuit_breaker: off} # Postfix refuses every message of this test, which would count as an outage
`

// Postfix rejects a recipient and then receives the DSNs. They use the custom template, reference the original
// message, include it up to max_body, and are copied to copy_to. A DSN for the null sender goes to the
// postmaster, and spam causes none.
func TestDSNSettingsShapeBouncesSentToPostfix(t *testing.T) {
	t.Parallel()
	server := smtptest.StartPostfix(t, "")
	words := t.TempDir()
	if err := os.Mkdir(filepath.Join(words, "ours"), 0o700); err != nil {
		t.Fatal(err)
	}
	writeFile(t, filepath.Join(words, "ours", "failure.txt"), "Subject: Not taken\n\nSorry.\n")
	c := startCluster(t, harness.ClusterOptions{Nodes: 1, Smarthost: server.Address, Edit: func(_ string, config []byte) []byte {
		config = regexp.MustCompile(`(?m)^postmaster: .*`).ReplaceAll(config, []byte("postmaster: postmaster@them.example"))
		return regexp.MustCompile(`(?m)^dsn: .*`).ReplaceAllLiteral(config, fmt.Appendf(nil, reports, words))
	}})
	for _, m := range []struct{ from, text string }{
		{"me@them.example", "Message-ID: <short@us.example>\r\n\r\nlast line\r\n"},
		{"me@them.example", "Message-ID: <long@us.example>\r\n\r\n" + strings.Repeat("0123456789\r\n", 500) + "last line\r\n"},
		{"", "Message-ID: <report@us.example>\r\n\r\nlast line\r\n"},
		{"me@them.example", "Message-ID: <spam@us.example>\r\nX-Spam-Flag: YES\r\n\r\nlast line\r\n"},
	} {
		if err := testSubmit(c.Nodes[0].SMTP, m.from, "no@them.example", m.text); err != nil {
			t.Fatal(err)
		}
	}
	waitEmpty(t, c)
	got := map[string]int{}
	for _, text := range server.AwaitMessages(t, 5) {
		var output []string
		for _, field := range []string{"Delivered-To", "References", "Subject"} {
			_, value, _ := strings.Cut(text, "\n"+field+": ")
			value, _, _ = strings.Cut(value, "\n")
			output = append(output, value)
		}
		if strings.Contains(text, "last line") {
			output = append(output, "whole")
		}
		got[strings.Join(output, " ")]++
	}
	want := map[string]int{}
	for _, line := range []string{
		"<short@us.example> Not taken whole", "<long@us.example> Not taken", "<report@us.example> A bounce message could not be delivered whole",
	} {
		if strings.Contains(line, "report") { // a double bounce is not copied (PROTOCOL 58)
			want["postmaster@them.example "+line] = 1
			continue
		}
		want["me@them.example "+line], want["boss@them.example "+line] = 1, 1
	}
	if !maps.Equal(got, want) {
		t.Errorf("Postfix received %v,\nwant %v", got, want)
	}
}
