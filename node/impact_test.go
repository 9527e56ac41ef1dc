package node

import (
	"database/sql"
	"fmt"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"quorumta/policy/lookup"
	"quorumta/queue/event"
	"quorumta/toolchain/preview"
)

// The summary starts with the worst effect, however rare, and calls only the loss or redirection of mail harmful.
func TestImpactSummary(t *testing.T) {
	t.Parallel()
	f := newPreviewFixture(t)
	f.history.hasContent = true
	f.history.add(t, "ann@corp.example", []string{"bob@dest.example"}, "")
	for i := range 5 {
		f.history.add(t, "ann@corp.example", []string{fmt.Sprint("u", i, "@many.example")}, "")
	}
	const (
		bob   = `name: x, if: 'rcpt.local == "bob"', `
		moved = `{name: moved, if: 'rcpt.local != "bob"', hosts: [other.example]}`
		edit  = `header_edits: [{name: strip, do: remove, match: ["/^X-Secret:/"]}]`
	)
	for _, test := range []struct {
		settings, first string
		harmful         bool
	}{
		{`rcpt: [{` + bob + `do: discard}]`, "would be discarded instead of accepted: rule x", true},
		{`content: [{name: x, do: discard}]`, "6 recipients at dest.example, many.example from ann@corp.example would be discarded instead of accepted: rule x", true},
		{`rcpt: [{` + bob + `do: reject}], routers: [` + moved + `]`, "would be rejected", true},
		{`rcpt: [{` + bob + `do: defer}, {name: y, if: 'rcpt.local == "u1"', do: discard}]`, "rule y", true},
		{`routers: [{` + bob + `accept: drop}, ` + moved + `]`, "router x, instead of router smarthost. This discards the mail.", true},
		{`routers: [{` + bob + `redirect: {data: '":blackhole:"'}}, ` + moved + `]`, "This discards the mail.", true},
		{`routers: [{` + bob + `redirect: {data: '":fail: gone"'}}, ` + moved + `]`, "would bounce", true},
		{`routers: [{name: x, redirect: {files: [aliases]}}]`, "different addresses: router x.", true},
		{`rewrites: [{name: all, to: '"one@corp.example"'}]`, "different addresses: rule all", true},
		{`rewrites: [{name: all, to: '"one@corp.example"', in: [envelope_to], transports: [smtp]}]`, "RCPT TO", true},
		{`rewrites: [{name: all, to: '"one@corp.example"', in: [envelope_from]}]`, "different sender", false},
		{`routers: [` + moved + `]`, "would go to other.example", false},
		{`routers: [` + moved + `], ` + edit, "would go to other.example", false},
		{`rcpt: [{name: x, if: 'rcpt.local == "nobody"', do: discard}]`, "none of the last 6 messages would", false},
		{`examples: [{name: x, client: 192.0.2.1, rcpt: a@b.example, expect: {reply: 550}}]`, "none of the last 6 messages would", false},
		{edit, "is unknown, because these settings are not evaluated: header_edits[strip]", false},
	} {
		result := f.preview(t, "", test.settings, nil)
		got := preview.Summarize(result.Preview, result.Gaps())
		text := strings.Join(got.Lines, "\n")
		if first := got.Lines[min(1, len(got.Lines)-1)]; got.Harmful != test.harmful || !strings.Contains(first, test.first) {
			t.Errorf("%s: harmful = %v, want %v and first %q:\n%s", test.settings, got.Harmful, test.harmful, test.first, text)
		}
		if evaluated := !strings.Contains(test.settings, edit); got.Complete != evaluated || strings.Contains(text, "header_edits") == evaluated {
			t.Errorf("%s: complete = %v, want %v:\n%s", test.settings, got.Complete, evaluated, text)
		}
	}
}

// Only what happens to delivered mail after a 250 counts as a loss.
func TestImpactLosses(t *testing.T) {
	t.Parallel()
	f := newPreviewFixture(t)
	f.history.hasContent = true
	attempt := event.Attempt{Router: "r", TLS: "TLS 1.3 TLS_AES_128_GCM_SHA256 dane"}
	f.history.add(t, "ann@corp.example", []string{"bob@dest.example", "eve@dest.example"}, "", &event.Delivered{Recipients: []uint32{0}, Attempt: attempt})
	const (
		bob  = `name: x, if: 'rcpt.local == "bob"', `
		eve  = `name: x, if: 'rcpt.local == "eve"', `
		host = `hosts: [a.example]`
	)
	routers := func(first, settings string) string { return `routers: [` + first + `{name: r, ` + settings + `}]` }
	plain := routers("", host)
	verified := routers("", host+`, tls: verify`)
	for _, test := range []struct{ before, after, loss string }{
		{plain, `rcpt: [{` + bob + `do: discard}], ` + plain, "would be discarded"},
		{plain, `content: [{name: x, do: discard}], ` + plain, "would be discarded"},
		{plain, routers(`{`+bob+`accept: drop}, `, host), "This discards the mail."},
		{plain, routers(`{`+bob+`redirect: {data: '":blackhole:"'}}, `, host), "This discards the mail."},
		{plain, routers(`{`+bob+`redirect: {data: '":fail: gone"'}}, `, host), "would bounce"},
		{plain, routers(`{name: x, redirect: {files: [aliases]}}, `, host), "different addresses"},
		{plain, routers(`{`+bob+`copy: '"spy@else.example"'}, `, host), "different addresses"},
		{plain, `rewrites: [{name: all, to: '"one@corp.example"', in: [envelope_to], transports: [smtp]}], ` + plain, "RCPT TO"},
		{plain, routers("", host+`, tls: "off"`), "off instead of try"},
		{plain, routers("", host+`, dane: "off"`), "without DANE"},
		{verified, routers("", `hosts: [b.example], tls: require`), "require instead of verify"},
		{verified, routers("", `upstreams: [{`+host+`, tls: verify}, {hosts: [b.example]}]`), "try instead of verify"},
		{routers("", host+`, dane: require`), plain, "try instead of verify"},
		{routers("", `hosts: ["a.example:465"]`), plain, "try instead of require"},

		{plain, `rcpt: [{` + bob + `do: reject}], ` + plain, ""},
		{plain, `rcpt: [{` + bob + `do: defer}], ` + plain, ""},
		{plain, `rcpt: [{` + bob + `do: hold}], ` + plain, ""},
		{plain, routers(`{`+bob+`redirect: {data: '":defer: later"'}}, `, host), ""},
		{plain, `rcpt: [{` + eve + `do: discard}], ` + plain, ""},
		{plain, routers(`{`+eve+`redirect: {data: '"other@dest.example"'}}, `, host), ""},
		{verified, routers(`{`+eve+host+`}, `, host+`, tls: verify`), ""},
		{plain, `rewrites: [{name: all, to: '"one@corp.example"', in: [envelope_from]}], ` + plain, ""},
		{plain, routers("", `hosts: [b.example]`), ""},
		{plain, verified, ""},
		{routers("", host+`, tls: require`), routers("", `hosts: ["a.example:465"]`), ""},
		{routers("", `mx: {}`), plain, ""},
	} {
		result := f.preview(t, test.before, test.after, nil)
		got := preview.Summarize(result.Preview, result.Gaps())
		if losses := strings.Join(got.Losses, "\n"); got.Changed == 0 || (losses == "") != (test.loss == "") || !strings.Contains(losses, test.loss) {
			t.Errorf("from %s to %s: losses = %q, want %q in a change:\n%s", test.before, test.after, losses, test.loss, strings.Join(got.Lines, "\n"))
		}
	}
}

// A content rule that is newer than the mail does not hide a verdict that precedes the content.
func TestImpactWithUnrecordedContent(t *testing.T) {
	t.Parallel()
	f := newPreviewFixture(t)
	f.history.add(t, "ann@corp.example", []string{"bob@dest.example"}, "")
	f.history.add(t, "ann@corp.example", []string{"eve@dest.example"}, "")
	const (
		content = `content: [{name: macros, if: 'parts.exists(p, p.extension == "docm")', do: reject}]`
		bob     = `rcpt: [{name: x, if: 'rcpt.local == "bob"', do: `
	)
	for _, test := range []struct {
		before, after, want string
		changed, unknown    int
	}{
		{content, bob + `discard}], ` + content, "would be discarded instead of accepted: rule x", 1, 1},
		{content, bob + `reject}], ` + content, "would be rejected instead of accepted: rule x", 1, 1},
		{content, bob + `defer}], ` + content, "would be deferred instead of accepted: rule x", 1, 1},
		{content, bob + `hold}], ` + content, "is unknown", 0, 2},
		{content, "", "is unknown", 0, 2},
	} {
		result := f.preview(t, test.before, test.after, nil)
		got := preview.Summarize(result.Preview, result.Gaps())
		text := strings.Join(got.Lines, "\n")
		if got.Changed != test.changed || got.Unknown != test.unknown || got.Harmful != (test.changed > 0) || !strings.Contains(text, test.want) {
			t.Errorf("%s: summary = %+v, want %d changed, %d unknown and %q", test.after, got, test.changed, test.unknown, test.want)
		}
		if result.NewlyRejected != 0 || result.After != result.Before {
			t.Errorf("%s: predicted rates = %v and %+v, want no change, since the current rules may reject the mail too", test.after, result.NewlyRejected, result.After)
		}
	}
}

// The mail for which the budget has no queries is unknown, and is neither unchanged nor deferred.
func TestImpactLimitsDatabaseQueries(t *testing.T) {
	t.Parallel()
	f := newPreviewFixture(t)
	path := filepath.Join(f.dir, "blocked.db")
	db, err := sql.Open("sqlite", path)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	if _, err := db.Exec("create table blocked(address)"); err != nil {
		t.Fatal(err)
	}
	for i := range 100 {
		f.history.add(t, "ann@corp.example", []string{fmt.Sprint("u", i%50, "@many.example")}, "")
	}
	table := fmt.Sprintf(`lookups: [{name: hashes, file: hashes}, {name: db, sql: {driver: sqlite, dsn: %q, query: "select address from blocked where address = ?"}}], `, path)
	for _, use := range []string{
		`rcpt: [{name: x, if: 'lookups.db.get(rcpt.address) != ""', do: reject}]`,
		`routers: [{name: x, if: 'lookups.db.get(rcpt.address) != ""', accept: drop}]`,
	} {
		result := f.preview(t, table, table+use, func(o *preview.Options) {
			n := &previewer{listeners: new(atomic.Pointer[listenerSet])}
			n.listeners.Store(newListenerSet(o.Proposed.File))
			if o.Proposed, err = n.newLimitedPreviewConfig(o.Proposed.File, lookup.NewBudget(10)); err != nil {
				t.Fatal(err)
			}
			t.Cleanup(o.Proposed.Close)
		})
		got := preview.Summarize(result.Preview, result.Gaps())
		if got.Changed != 0 || got.Unknown != 80 || got.Complete || !strings.Contains(got.Lines[0], "partly unknown") {
			t.Errorf("%s: summary = %+v, want 80 unknown decisions and no change", use, got)
		}
	}
}

// A replay that reaches its deadline reports on the mail that it has covered, and says that the rest is unknown.
func TestImpactStopsAtDeadline(t *testing.T) {
	t.Parallel()
	f := newPreviewFixture(t)
	f.previewMail(t)
	result := f.preview(t, "", "", func(o *preview.Options) {
		o.Deadline = time.Now()
		o.MaxRejections = impactMessages
	})
	got := preview.Summarize(result.Preview, result.Gaps())
	if !result.TimedOut || got.Complete || !strings.Contains(strings.Join(got.Lines, "\n"), "time ran out") {
		t.Errorf("timed out = %v, summary = %+v; want an incomplete result", result.TimedOut, got)
	}
}
