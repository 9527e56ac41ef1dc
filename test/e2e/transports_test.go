package e2e

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/user"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"quorumta/bench/harness"
	"quorumta/internal/testenv"
)

// Routers deliver mail to Maildir, mbox, pipe, HTTP and discard transports, and the results are recorded.
func TestLocalTransports(t *testing.T) {
	t.Parallel()
	testenv.RequireRoot(t, "commands do not run as the node's own user")
	dir := t.TempDir()
	testenv.MakeAccessible(t, dir)
	nobody, err := user.Lookup("nobody")
	if err != nil {
		t.Fatal(err)
	}
	var uid int
	if _, err := fmt.Sscan(nobody.Uid, &uid); err != nil {
		t.Fatal(err)
	}
	if err := os.Chown(dir, uid, -1); err != nil {
		t.Fatal(err)
	}
	var mu sync.Mutex
	posted := map[string]string{}
	hook := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		mu.Lock()
		defer mu.Unlock()
		posted[r.URL.Path] = string(body)
	}))
	t.Cleanup(hook.Close)
	rows := fmt.Sprintf(`transports:
  - {name: hook, http: {url: "%[2]s/${rcpt.domain}/${rcpt.local}"}}
  - {name: boxes, maildir: {path: '"%[1]s/" + rcpt.local', user: nobody, quota: 100KB}}
  - {name: spool, mbox: {path: '"%[1]s/" + rcpt.local'}}
  - {name: command, pipe: {command: [/bin/sh, -c, 'cat > "$1"; echo "$LOCAL_PART is away" >&2; test "$LOCAL_PART" = ok || exit 67', sh, "%[1]s/${rcpt.local}.txt"], user: nobody}}
  - {name: nowhere, discard: {}}
routers:
  - {name: reports, if: 'sender.address == ""', accept: boxes}
  - {name: box, if: rcpt.domain == "box.example", accept: boxes}
  - {name: spool, if: rcpt.domain == "spool.example", accept: spool}
  - {name: command, if: rcpt.domain == "command.example", accept: command}
  - {name: hook, if: rcpt.domain == "hook.example", accept: hook}
  - {name: rest, accept: nowhere}
`, dir, hook.URL)
	c := startCluster(t, harness.ClusterOptions{
		Nodes: 1, Edit: func(_ string, config []byte) []byte { return routing.ReplaceAllLiteral(config, []byte(rows)) },
	})
	for _, to := range []string{
		"anna@box.example", "nobody@spool.example", "ok@command.example", "otto@command.example", "i@hook.example", "who@rest.example",
	} {
		if err := testSubmit(c.Nodes[0].SMTP, "me@client.example", to, "Subject: letter\r\n\r\nto "+to+"\r\n"); err != nil {
			t.Fatal(err)
		}
	}
	waitEmpty(t, c)
	read := func(pattern string) string {
		t.Helper()
		names, _ := filepath.Glob(filepath.Join(dir, pattern))
		if len(names) != 1 {
			t.Fatalf("files matching %s = %v, want exactly one", pattern, names)
		}
		text, err := os.ReadFile(names[0])
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	for pattern, to := range map[string]string{"anna/new/*": "anna@box.example", "ok.txt": "ok@command.example", "otto.txt": "otto@command.example"} {
		text := read(pattern)
		if !strings.HasPrefix(text, "Return-Path: <me@client.example>\nDelivered-To: "+to+"\nReceived: ") ||
			!strings.HasSuffix(text, "\nSubject: letter\n\nto "+to+"\n") {
			t.Errorf("%s contains %s, want the message with Return-Path and Delivered-To", pattern, text)
		}
	}
	if text := read("nobody"); !strings.HasPrefix(text, "From me@client.example ") || !strings.HasSuffix(text, "\nto nobody@spool.example\n\n") {
		t.Errorf("the mbox file contains %q, want the message in mbox format", text)
	}
	mu.Lock()
	defer mu.Unlock()
	if text := posted["/hook.example/i"]; len(posted) != 1 || !strings.HasPrefix(text, "Received: ") ||
		!strings.HasSuffix(text, "\r\nSubject: letter\r\n\r\nto i@hook.example\r\n") {
		t.Errorf("HTTP requests = %q, want one with the message", posted)
	}
	// The DSN contains the command's output and does not mention the other recipients.
	report := read("me/new/*")
	if !strings.Contains(report, "otto is away") || !strings.Contains(report, "5.1.1") || strings.Contains(report, "ok@command.example") {
		t.Errorf("DSN is\n%s\nwant the command's output and 5.1.1, for otto only", report)
	}
	events, err := c.Events(t.Context())
	if err != nil || !strings.Contains(string(events), "dropped by the transport nowhere") {
		t.Errorf("the history lacks the discarded message (error %v):\n%s", err, events)
	}
}
