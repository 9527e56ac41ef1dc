package e2e

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"quorumta/bench/harness"
	"quorumta/smtp/smtptest"
)

// An operator adds, drops and replaces the recipients of a deferred message, then reroutes it to Postfix.
// Every change is recorded in the history.
func TestRecipientsAreEdited(t *testing.T) {
	t.Parallel()
	server := smtptest.StartPostfix(t, "")
	c := startCluster(t, harness.ClusterOptions{Nodes: 3, Edit: func(_ string, config []byte) []byte {
		return routing.ReplaceAllLiteral(config, []byte("routers:\n  - {name: dead, hosts: [\"127.0.0.1:9\"]}\n"))
	}})
	if err := testSubmit(c.Nodes[0].SMTP, "me@us.example", "a@them.example", "Subject: edited\r\n\r\nx\r\n"); err != nil {
		t.Fatal(err)
	}
	config := []string{"--config", c.Nodes[1].Config}
	queue := func(args ...string) string {
		t.Helper()
		return must(t, append(append([]string{"queue"}, args...), config...)...)
	}
	var id string
	waitFor(t, "the message to be deferred", func(context.Context) bool {
		var page struct{ Messages []struct{ ID string } }
		if err := json.Unmarshal([]byte(queue("list", "--state", "deferred", "--json")), &page); err != nil || len(page.Messages) != 1 {
			return false
		}
		id = page.Messages[0].ID
		return true
	})
	waitFor(t, "all members to support queue edit", func(context.Context) bool {
		_, output, status := command(t,
			append([]string{"queue", "edit", id, "--add", "b@them.example", "--add", "c@them.example", "--reason", "they asked"}, config...)...)
		if status != 0 && !strings.Contains(output, "format version does not support") {
			t.Fatal(output)
		}
		return status == 0
	})
	queue("edit", id, "--add", "b@them.example") // already a recipient
	queue("edit", id, "--drop", "c@them.example", "--replace", "a@them.example=new=a@them.example", "--reason", "left")
	edit := func(status int, words string, args ...string) {
		t.Helper()
		mustFail(t, status, words, append(append([]string{"queue"}, args...), config...)...)
	}
	edit(1, "<c@them.example> is not a queued recipient", "edit", id, "--drop", "c@them.example")
	edit(2, "OLD=NEW", "edit", id, "--replace", "b@them.example")
	edit(2, "nothing to change", "edit", id)
	edit(2, "--host nobody:x", "reroute", id, "--host", "nobody:x")
	edit(1, "no such message", "edit", "000"+id[3:], "--drop", "b@them.example")
	queue("reroute", id, "--host", server.Address, "--reason", "the host is gone")
	// A probe of the new host may have triggered the delivery already.
	if _, stderr, status := command(t, append([]string{"queue", "retry", id}, config...)...); status != 0 &&
		!strings.Contains(stderr, "no such message in the queue") {
		t.Fatalf("queue retry: status %d: %s", status, stderr)
	}
	var to []string
	for _, text := range server.AwaitMessages(t, 2) {
		for line := range strings.Lines(text) {
			if rest, ok := strings.CutPrefix(line, "Delivered-To: "); ok {
				to = append(to, strings.TrimSpace(rest))
			}
		}
	}
	slices.Sort(to)
	if want := []string{"b@them.example", "new=a@them.example"}; !slices.Equal(to, want) {
		t.Errorf("it arrived for %q, want %q", to, want)
	}
	waitEmpty(t, c)
	checkEdited(t, must(t, append([]string{"events", "--id", id}, config...)...))
}

// checkEdited verifies that the history records each change.
func checkEdited(t *testing.T, history string) {
	t.Helper()
	var got []string
	for line := range strings.Lines(history) {
		var e struct {
			Event, Recipient, By, Why string
			Into, Hosts               []string
		}
		if err := json.Unmarshal([]byte(line), &e); err != nil {
			t.Fatal(err)
		}
		switch e.Event {
		case "edited", "rerouted":
			if e.By == "" {
				t.Errorf("event has no operator: %s", line)
			}
			got = append(got, strings.Join([]string{e.Event, e.Recipient, strings.Join(e.Into, ","), e.Why}, "|"))
		case "delivered":
			got = append(got, "delivered|"+e.Recipient)
		}
	}
	slices.Sort(got)
	want := []string{
		"delivered|b@them.example", "delivered|new=a@them.example",
		"edited|a@them.example|new=a@them.example|left", "edited|c@them.example||left",
		"edited||b@them.example|they asked", "edited||c@them.example|they asked", "rerouted|||the host is gone",
	}
	if !slices.Equal(got, want) {
		t.Errorf("history:\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}
