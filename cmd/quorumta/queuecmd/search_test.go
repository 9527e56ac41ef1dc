package queuecmd

import (
	"strings"
	"testing"
	"time"

	"github.com/alecthomas/kong"

	"quorumta/admin/api"
	"quorumta/cmd/quorumta/cli"
)

// Shell arguments produce the same query as the search box of the web UI.
func TestShellArgumentsBecomeSearchQuery(t *testing.T) {
	for _, x := range []struct {
		args []string
		want string
	}{
		{[]string{"search", "maria@campus.example"}, "maria@campus.example"},
		{[]string{"search", `from:x.example "mailbox is full"`}, `from:x.example "mailbox is full"`},
		{[]string{"search", "from:x.example", "mailbox is full", "subject:Invoice 7"}, `from:x.example "mailbox is full" subject:"Invoice 7"`},
		{[]string{"search", "-is:delivered", "since:2d", "--limit", "3"}, "−is:delivered since:2d"},
	} {
		var c struct {
			Search searchCmd `cmd:""`
		}
		parser, err := kong.New(&c)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := parser.Parse(EscapeNegatedTerms(x.args)); err != nil || c.Search.queryText() != x.want {
			t.Errorf("query for %q = %q, %v; want %q", x.args, c.Search.queryText(), err, x.want)
		}
	}
}

// The output never claims that nothing matches when results may be missing.
func TestSearchOutputExplainsEmptyAndPartialResults(t *testing.T) {
	now := time.Now()
	at := func(d time.Duration) *api.Time { return &api.Time{Time: now.Add(d)} }
	for want, found := range map[string]api.Search{
		"no messages found; searched for client 192.0.2.1; the history begins on": {Since: at(-time.Hour), Interpretation: []string{"client 192.0.2.1"}},
		"no messages found; searched for any message; the history is empty":       {},
		"no matches so far; continue the search with --cursor 07":                 {Cursor: "07"},
		"results may be incomplete: shard 3 does not answer":                      {Missing: []string{"shard 3 does not answer"}},
		"deferred, next at ": {Messages: []api.Found{{ID: "1", At: *at(-time.Hour), State: "deferred", Next: at(time.Minute)}}},
		"r@x.example and 6 more  a\\u001bb  452 full": {
			Messages: []api.Found{{ID: "1", To: []string{"r@x.example", "s@x.example"}, Recipients: 7, Subject: "a\x1bb", Reply: "452 full"}},
		},
	} {
		var out strings.Builder
		if err := printSearchResult(cli.Streams{Out: &out, Err: &out}, &found, now); err != nil || !strings.Contains(out.String(), want) {
			t.Errorf("printSearchResult() = %v, want %q in\n%s", err, want, out.String())
		}
	}
}

// A search that used up its time limit does not fetch another page.
func TestSearchStopsAfterShortPage(t *testing.T) {
	c := searchCmd{Limit: 1500}
	for _, x := range []struct {
		found, requested, before int
		cursor                   string
		more                     bool
	}{
		{0, 1000, 0, "x", false},
		{999, 1000, 0, "x", false},
		{1000, 1000, 0, "", false},
		{1000, 1000, 0, "x", true},
		{500, 500, 1000, "x", false},
	} {
		page := &api.Search{Cursor: x.cursor, Messages: make([]api.Found, x.found)}
		if more := c.needsNextPage(page, x.requested, x.before); more != x.more {
			t.Errorf("needsNextPage(%+v) = %t, want the opposite", x, more)
		}
	}
}
