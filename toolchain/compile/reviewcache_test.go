package compile

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"quorumta/config"
	"quorumta/config/strict"
	"quorumta/internal/memo"
)

// reviewedWith is like reviewed, but loads the configuration with a store.
func reviewedWith(t *testing.T, store *memo.Store, settings, lines string) *config.File {
	t.Helper()
	path := reviewed(t, settings, lines).Path()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	f, err := config.LoadText(text, path, config.Options{Memo: store})
	if err != nil {
		t.Fatal(err)
	}
	return f
}

// The same content is judged by the settings of each configuration, and reported under each path.
func TestReviewOfUnchangedTableFollowsTheSettings(t *testing.T) {
	store := &memo.Store{}
	const lookup = "lookups: [{name: t, file: t}]\n"
	const hosts = lookup + "routers: [{name: r, hosts: ['${lookups.t.find(rcpt)}']}]\n"
	verdict := func(query string) string {
		return lookup + "policy: {rcpt: [{name: r, verdict: 'lookups.t." + query + "'}]}"
	}
	for _, c := range []struct{ line, good, bad string }{
		{"ann@corp.example REJECT", verdict("find(sender)"), verdict("find(sender.domain)")},
		{"corp.example special:[mail.example]", hosts + "transports: [{name: smtp, smtp: {}}, {name: special, smtp: {}}]", hosts},
	} {
		for i, settings := range []string{c.good, c.bad, c.good, c.bad} {
			f := reviewedWith(t, store, settings, c.line)
			found := strict.Lines(ReviewTables(f, nil))
			if len(found) != i%2 || (len(found) > 0 && !strings.HasPrefix(found[0], filepath.Join(filepath.Dir(f.Path()), "t")+":2")) {
				t.Errorf("%s\nwith %q gives %q, want %d findings", settings, c.line, found, i%2)
			}
		}
	}
}

func TestUnchangedFilesAreNotReviewedAgain(t *testing.T) {
	store := &memo.Store{}
	const lines = 20_000
	for settings, format := range map[string]string{
		"lookups: [{name: t, file: t}]\npolicy: {rcpt: [{name: r, verdict: 'lookups.t.find(sender)'}]}":                "d%d.example REJECT %[1]d\n",
		"lookups: [{name: t, file: t, form: nets}]\npolicy: {rcpt: [{name: r, verdict: 'lookups.t.find(client.ip)'}]}": "2001:db8:%x::/48 REJECT\n",
		"lists: {t: {file: t}}\npolicy: {rcpt: [{name: r, if: 'sender.domain in lists.t', do: reject}]}":               "d%d.example\n",
		"routers: [{name: a, redirect: {files: [t]}}, {name: out, mx: {}}]":                                            "u%d: ann@corp.example\n",
	} {
		var text strings.Builder
		for i := range lines {
			fmt.Fprintf(&text, format, i)
		}
		first, second := reviewedWith(t, store, settings, text.String()), reviewedWith(t, store, settings, text.String())
		next := first
		if n := testing.AllocsPerRun(1, func() { // only the second call counts
			ReviewTables(next, nil)
			next = second
		}); n > lines/4 {
			t.Errorf("%s\nneeds %v allocations for a copy of %d lines", settings, n, lines)
		}
	}
}
