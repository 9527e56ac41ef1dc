package rejectlog

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"quorumta/queue/search/syntax"
)

// world is a set of logs that call each other and share a clock. Run is not called.
type world struct {
	t    *testing.T
	now  time.Time
	dir  string
	logs map[string]*Log // nil for a node that is down
}

func newWorld(t *testing.T, names ...string) *world {
	w := &world{t: t, now: time.Now().Add(-time.Hour), dir: t.TempDir(), logs: map[string]*Log{}}
	for _, name := range names {
		w.start(name)
	}
	return w
}

func (w *world) start(name string) *Log {
	l := New(Options{
		Dir: filepath.Join(w.dir, name), Node: name, Retention: func() (time.Duration, bool) { return 24 * time.Hour, true },
		OnWritten: func() {}, Now: func() time.Time { return w.now }, Log: slog.New(slog.DiscardHandler),
		Peers: func() map[string]bool {
			others := map[string]bool{}
			for other, l := range w.logs {
				others[other] = l != nil
			}
			return others
		},
		Call: func(ctx context.Context, node, method string, request []byte) ([]byte, error) {
			return w.logs[node].Handlers()[method](ctx, name, request)
		},
	})
	w.must(l.files.load())
	w.t.Cleanup(l.files.close)
	w.logs[name] = l
	return l
}

func (w *world) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *world) query(text string) syntax.Query {
	w.t.Helper()
	q, err := syntax.Parse(text, w.now)
	w.must(err)
	return q
}

// rules returns the rule names of the rejections that a search on n1 finds.
func (w *world) rules(text string) string {
	w.t.Helper()
	var rules []string
	for _, r := range w.logs["n1"].Find(w.t.Context(), w.query(text), time.Time{}, 1000).Rejections {
		rules = append(rules, r.Rule)
	}
	return strings.Join(rules, " ")
}

func TestFindSupportsMessageSearchTerms(t *testing.T) {
	w := newWorld(t, "n1")
	l := w.logs["n1"]
	l.Add(Rejection{
		Rule: "a", From: "Ann@Partner.example", To: []string{"x@us.example", "Y@us.example"}, Reply: "550 5.7.1 Relaying denied",
		Client: "192.0.2.1", Helo: "mx.Partner.example",
	})
	l.Add(Rejection{
		Rule: "b", From: "jörg@Bücher.example", To: []string{"new\nline\t@us.example"}, Reply: "451 Später", Client: "192.0.2.10", Login: "Jörg", App: "shop",
	})
	l.Add(Rejection{Rule: "c", From: "<>", Reply: "554 listed \xff", Client: "2001:db8::1", ClientName: "bot.example"})
	for range 2 { // first from the buffer, then from the file
		for text, want := range map[string]string{
			"": "c b a", "is:refused": "c b a", "-is:delivered": "c b a", "is:failed": "", "-is:refused": "", "subject:denied": "", "-host:x.example": "c b a",
			"ann@partner.example": "a", "partner.example": "a", "ner.example": "", "y@US.example": "a",
			"to:us.example": "b a", "from:us.example": "", "-to:us.example": "c",
			"192.0.2.1": "a", "client:2001:db8::1": "c", "client:bot.example": "c", "from:<>": "c", "login:JÖRG": "b", "app:shop": "b",
			"JÖRG@xn--bcher-kva.example": "b", "bücher.example": "b", "spater": "b", `"relaying denied"`: "a", "reply:5.7.1": "a", "listed": "c", "b": "b",
			"since:1h": "c b a", "until:2d": "",
		} {
			if got := w.rules(text); got != want {
				t.Errorf("Find(%s) = %q, want %q", text, got, want)
			}
		}
		w.must(l.flush())
	}
	if r := l.Find(t.Context(), w.query("app:shop"), time.Time{}, 1).Rejections[0]; r.To[0] != "new line @us.example" ||
		r.From != "jörg@Bücher.example" || r.Node != "n1" || r.Count != 1 {
		t.Errorf("Find(app:shop) = %+v, want one record from n1 with its control characters replaced", r)
	}
}

func TestFloodIsSummarized(t *testing.T) {
	w := newWorld(t, "n1")
	l := w.logs["n1"]
	for i := range 5000 {
		l.Add(Rejection{Rule: "flood", From: "bot@x.example", To: []string{fmt.Sprint(i, "@us.example")}, Reply: fmt.Sprint("550 nobody is ", i)})
		if i == 2500 {
			l.Add(Rejection{Rule: "partner", From: "ann@partner.example", Reply: "550 no"})
		}
	}
	l.flushSummaries(true)
	found, all := l.Find(t.Context(), w.query("bot@x.example"), time.Time{}, 1000).Rejections, 0
	for _, r := range found {
		all += r.Count
	}
	if len(found) != maxSimilar+1 || all != 5000 || found[0].To[0] != "4999@us.example" || found[0].Since.IsZero() || w.rules("partner.example") != "partner" {
		t.Errorf("got %d records for %d rejections, the newest %+v, and %q for the partner; want the flood of 5000 summarized and the partner's record kept",
			len(found), all, found[0], w.rules("partner.example"))
	}
}

func TestFilesAreBoundedInSizeAndAge(t *testing.T) {
	w := newWorld(t, "n1")
	l := w.logs["n1"]
	l.files.maxSize = 3 * maxFileBytes
	l.Add(Rejection{Rule: "first"})
	for i := range 100_000 {
		w.now = w.now.Add(time.Millisecond)
		if l.Add(Rejection{From: fmt.Sprintf("%x@%x.example", rand.Uint64(), rand.Uint64())}); i%1000 == 0 {
			w.must(l.flush())
		}
	}
	l.Add(Rejection{Rule: "last"})
	w.must(l.flush())
	found := l.Find(t.Context(), w.query("first"), time.Time{}, 1)
	if size := totalSize(w.start("n1").files.all()); size > 3*maxFileBytes || len(found.Rejections) > 0 ||
		w.now.Sub(found.Since) > 100*time.Second || w.rules("last") != "last" {
		t.Errorf("the files have %d bytes, the first record yields %+v and the last %q; want the size bounded and only the first deleted", size, found, w.rules("last"))
	}
	w.now = w.now.Add(26 * time.Hour)
	if got := w.rules("last"); got != "" {
		t.Errorf("Find() after the retention period = %q, want nothing", got)
	}
	w.must(w.logs["n1"].flush())
	if left, err := os.ReadDir(filepath.Join(w.dir, "n1")); len(left) > 0 || err != nil {
		t.Errorf("files after the retention period = %v, %v, want none", left, err)
	}
}

// A killed process may leave a partial block.
func TestTruncatedFileKeepsCompleteBlocks(t *testing.T) {
	w := newWorld(t, "n1")
	l := w.logs["n1"]
	for _, rule := range []string{"whole", "half"} {
		l.Add(Rejection{Rule: rule})
		w.must(l.flush())
	}
	one := l.files.all()[0]
	w.must(os.Truncate(l.files.path(one.first), one.size-3))
	w.now = w.now.Add(time.Second)
	w.start("n1").Add(Rejection{Rule: "next"})
	w.must(w.logs["n1"].flush())
	if got := w.rules(""); got != "next whole" {
		t.Errorf("Find() = %q, want %q", got, "next whole")
	}
}

func TestAllNodesAreReadInOrder(t *testing.T) {
	w := newWorld(t, "n1", "n2", "n3")
	var want []string
	add := func(count int) {
		for range count {
			l := w.logs[[]string{"n1", "n2"}[rand.IntN(2)]]
			w.now, want = w.now.Add(time.Millisecond), append(want, fmt.Sprint(len(want)))
			if l.Add(Rejection{Rule: want[len(want)-1]}); rand.IntN(300) == 0 {
				w.must(l.flush())
			}
		}
	}
	add(2500)
	w.logs["n3"] = nil
	var got []string
	for before, more := (time.Time{}), true; more; {
		found := w.logs["n1"].Find(t.Context(), syntax.Query{}, before, 700)
		for _, r := range found.Rejections {
			got, before = append(got, r.Rule), r.At
		}
		if more = found.More; len(found.Missing) != 1 || !strings.Contains(found.Missing[0], "n3") {
			t.Errorf("Missing = %q, want only n3", found.Missing)
		}
	}
	if slices.Reverse(got); !slices.Equal(got, want) {
		t.Errorf("the pages have %d records, want all %d in order", len(got), len(want))
	}
	got = nil
	reader := w.logs["n1"].NewReader(syntax.Query{})
	collect := func(r *Rejection) error { got = append(got, r.Rule); return nil }
	if w.must(reader.ReadUntil(t.Context(), w.now.Add(-99500*time.Microsecond), collect)); len(got) != 2400 {
		t.Errorf("Until() read %d records, want 2400", len(got))
	}
	o := &w.logs["n1"].o
	others := o.Peers
	o.Peers = func() map[string]bool {
		t.Error("Until listed the members again, want it to use the cached list")
		return others()
	}
	w.must(reader.ReadUntil(t.Context(), time.Time{}, collect))
	o.Peers = others
	add(10)
	reader.Refresh()
	if w.must(reader.ReadUntil(t.Context(), time.Time{}, collect)); !slices.Equal(got, want) || reader.Missing["n3"] == nil {
		t.Errorf("the reader returned %d records, want all %d in order; Missing = %v, want n3", len(got), len(want), reader.Missing)
	}
}

func TestLowerASCII(t *testing.T) {
	var text, want []byte
	for c := range 256 {
		if text, want = append(text, byte(c)), append(want, byte(c)); c >= 'A' && c <= 'Z' {
			want[c] += 'a' - 'A'
		}
		if got := lowerASCII(nil, text); !bytes.Equal(got, want) {
			t.Fatalf("lowerASCII(%q) = %q, want %q", text, got, want)
		}
	}
}

func TestDroppedRecordsAreLoggedOnce(t *testing.T) {
	w := newWorld(t, "n1")
	l, output := w.logs["n1"], &bytes.Buffer{}
	l.o.Log = slog.New(slog.NewTextHandler(output, nil))
	add := func(n int) { l.Add(Rejection{From: fmt.Sprint(n, "@example.net"), Reply: strings.Repeat("5", 400)}) }
	for n := 0; len(l.buffered) < maxBufferedBytes; n++ {
		add(n)
	}
	for n := range 3 {
		add(-1 - n)
	}
	w.must(l.flush())
	w.must(l.flush())
	if text := output.String(); strings.Count(text, "\n") != 1 || !strings.HasSuffix(text, "count=3\n") {
		t.Errorf("log = %q, want one warning with count=3", text)
	}
}

// A stored rejection keeps its application, which a failed login cannot claim.
func TestRejectionHasOwner(t *testing.T) {
	for want, r := range map[string]Rejection{
		"billing":          {Stage: "rcpt", AssignedApp: "billing", App: "shop", Login: "shop"},
		"crm":              {Stage: "rcpt", AssignedApp: "crm", Inputs: "inputs"},
		"shop":             {Stage: "rcpt", App: "shop", Login: "shop"},
		"login:shop":       {Stage: "mail", Login: "shop", Client: "192.0.2.1"},
		"client:192.0.2.1": {Stage: "auth", Login: "shop", Client: "192.0.2.1"},
	} {
		line := r.appendLine(nil)
		if got := parseLine(line[:len(line)-1]); got.Owner().String() != want || got.Inputs != r.Inputs {
			t.Errorf("parseLine(%q) has owner %s and inputs %q, want %s and %q", line, got.Owner(), got.Inputs, want, r.Inputs)
		}
		q := syntax.Query{Terms: []syntax.Term{{Kind: syntax.Application, Text: want}}}
		if !r.matches(q) || !strings.Contains(string(line), longestLiteral(q)) || r.matches(syntax.Query{Scope: &syntax.Scope{Apps: []string{"other"}}}) {
			t.Errorf("%q is not found as application %s, or is in the scope of another", line, want)
		}
	}
}

// A health check that fails four times a second leaves four records a minute, and does not hide another cause.
func TestRepeatedFailuresAreSummarized(t *testing.T) {
	l := newWorld(t, "n1").logs["n1"]
	for i := range 240 {
		l.AddFailure(Rejection{Stage: "tls", Client: "192.0.2.1", Reply: fmt.Sprintf("TLS handshake failed: reset (port %d)", i)})
		l.flushSummaries(false)
	}
	l.AddFailure(Rejection{Stage: "tls", Client: "192.0.2.1", Reply: "TLS handshake failed: expired"})
	l.flushSummaries(true)
	found := l.Find(t.Context(), syntax.Query{}, time.Time{}, 1000).Rejections
	if len(found) != 5 || found[0].Count != 237 || found[1].Reply != "TLS handshake failed: expired" {
		t.Errorf("found %+v, want three records, the other cause and a summary", found)
	}
}

func TestHealthChecksOfAnUnreadyNodeAreSummarized(t *testing.T) {
	l := newWorld(t, "n1").logs["n1"]
	for range 240 {
		l.Add(Rejection{Stage: "connect", Client: "192.0.2.1", Reply: "421 4.3.2 n1 cannot accept mail now"})
	}
	l.flushSummaries(true)
	if found := l.Find(t.Context(), syntax.Query{}, time.Time{}, 1000).Rejections; len(found) != 4 {
		t.Errorf("found %d records, want three and a summary", len(found))
	}
}
