package policy

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"quorumta/mail"
)

// recordingTable is an in-memory table that records its lookups.
type recordingTable struct {
	texts map[string]string
	waits bool
	err   error
	asked []string
}

func (t *recordingTable) Find(ctx context.Context, key string) (string, bool, error) {
	if _, ok := ctx.Deadline(); t.waits && !ok {
		return "", false, errors.New("there is no deadline")
	}
	t.asked = append(t.asked, key)
	if key != "<>" {
		key = mail.Fold(key)
	}
	text, ok := t.texts[key]
	return text, ok, t.err
}

func (t *recordingTable) Get(ctx context.Context, key string) (string, bool, error) {
	return t.Find(ctx, key)
}
func (t *recordingTable) MayBlock() bool { return t.waits }

// world is a fixture that answers and records all queries of an expression.
type world struct {
	env   *Env
	table *recordingTable
	fast  *recordingTable
	facts *Input
	asked []string
}

// newWorld returns a fixture with the tables "slow" and "fast", which have the same entries. Queries about
// names that start with "bad" fail.
func newWorld(t testing.TB) *world {
	t.Helper()
	env, err := New(Names{Lookups: []string{"slow", "fast", "away", "has-dash"}, Hostname: "mx.corp.example", Environment: map[string]string{"SITE": "a, b"}})
	if err != nil {
		t.Fatal(err)
	}
	texts := map[string]string{"boss@corp.example": "yes", "example.com": "no", "10.20.30.40": "app", "<>": "null"}
	w := &world{env: env, table: &recordingTable{texts: texts, waits: true}, fast: &recordingTable{texts: texts}, facts: testFacts()}
	env.Bind(nil, nil, map[string]Table{"slow": w.table, "fast": w.fast, "has-dash": w.fast})
	w.facts.ClientName = ""
	w.newTransaction()
	return w
}

// newTransaction starts a new Inquiry and clears the recorded queries.
func (w *world) newTransaction() {
	w.asked, w.table.asked, w.fast.asked = nil, nil, nil
	record := func(query, of string) error {
		w.asked = append(w.asked, query)
		if strings.HasPrefix(of, "bad") {
			return errors.New("no answer")
		}
		return nil
	}
	w.facts.Queries = NewQueryCache(context.Background(), time.Minute, &Sources{
		ClientName: func(context.Context) (string, error) { return "app1.corp.example", record("name", "") },
		Rejection: func(_ context.Context, f *Input) (string, error) {
			if f.Rcpt.Local == "Info" {
				return "", record("refusal", "")
			}
			return "550 5.1.1 <" + f.Rcpt.String() + "> is unknown", record("refusal", f.Rcpt.Local)
		},
		AcceptsMail: func(_ context.Context, domain string) (bool, error) {
			return domain != "gone.example", record("mail "+domain, domain)
		},
		DNSBL: func(_ context.Context, zone, key string) (string, error) {
			if strings.HasPrefix(zone, "full") {
				return "listed", record(zone+" "+key, zone)
			}
			return "", record(zone+" "+key, zone)
		},
	})
}

func TestSlowQueriesRunOnceAndOnlyIfNeeded(t *testing.T) {
	w := newWorld(t)
	for _, c := range []struct {
		expr      string
		want      bool
		completed string // ends in "error" if the evaluation fails
	}{
		{`dnsbl("full", client.ip) != "" || client.tls`, true, ""},
		{`dnsbl("bad", client.ip) != "" || client.tls`, true, ""},
		{`client.tls && dnsbl("full", client.ip) != ""`, true, "full 10.20.30.40"},
		{`dnsbl("empty", client.ip) != "" && !client.tls`, false, ""},
		{`dnsbl("empty", client.ip) != "" || dnsbl("full", client.ip) != "" || dnsbl("more", client.ip) != ""`, true, "empty 10.20.30.40, full 10.20.30.40"},
		{`dnsbl("bad", client.ip) != "" || dnsbl("full", client.ip) != ""`, true, "bad 10.20.30.40, full 10.20.30.40"},
		{`dnsbl("bad", client.ip) != "" || dnsbl("empty", client.ip) != ""`, false, "bad 10.20.30.40, empty 10.20.30.40, error"},
		{`["empty", "full", "more"].exists(z, dnsbl(z, sender.domain) != "")`, true, "empty corp.example, full corp.example"},
		{`["empty", "x"].exists(z, dnsbl(z, sender.domain) != "" || z == "x")`, true, ""},
		{`["full", "empty"].all(z, dnsbl(z, sender.domain) != "")`, false, "full corp.example, empty corp.example"},
		{`(client.tls ? "a" : dnsbl("full", client.ip)) == "a"`, true, ""},
		{`(dnsbl("full", client.ip) != "" ? client.tls : dns.takes_mail("x.example"))`, true, "full 10.20.30.40"},
		{`dnsbl("full", client.ip) == dnsbl("full", client.ip)`, true, "full 10.20.30.40"},
		{`dnsbl("empty", "") == "" && dnsbl("bad", "") == ""`, true, ""},
		{`rcpt.known && rcpt.refusal == ""`, true, "refusal"},
		{`!rcpt.known && client.login == ""`, false, ""},
		{`client.name == "APP1.corp.example." || client.name == "x"`, true, "name"},
		{`dns.takes_mail(sender.domain) && dns.takes_mail(sender)`, true, "mail corp.example"},
		{`dns.takes_mail("") && dns.takes_mail("a@[192.0.2.1]")`, true, ""},
		{`!dns.takes_mail("gone.example")`, true, "mail gone.example"},
		{`dns.takes_mail("bad.example")`, false, "mail bad.example, error"},
		{`dns.takes_mail("bad.example") && message.size > 5000`, false, ""},
		{`lookups.fast.find(client.ip, client.name) == "app"`, true, ""},
		{`lookups.slow.get(client.ip, string(dns.takes_mail("bad.example"))) == "app"`, true, ""},
		{`lookups.fast.find(client.helo, client.name) == "app1.corp.example"`, true, "name"},
		{`lookups.fast.find([client.ip, client.name]) == "app"`, true, ""},
		{`lookups.fast.find([client.name, client.ip], string(dns.takes_mail("bad.example"))) == "app"`, true, "name"},
		{`lookups.fast.find([client.helo, "x"], string(dns.takes_mail("bad.example"))) == "app"`, false, "mail bad.example, error"},
		{`[client.name, client.ip] in lookups.fast`, true, ""},
	} {
		w.newTransaction()
		condition := condition(t, w.env, c.expr)
		for range 2 { // the second evaluation makes no query
			matched, err := condition.Eval(w.facts)
			completed := w.asked
			if err != nil {
				completed = append(slices.Clone(completed), "error")
			}
			if got := strings.Join(completed, ", "); got != c.completed || err == nil && matched != c.want {
				t.Errorf("%s: Eval() = %v, %v with queries %s; want %v with %s", c.expr, matched, err, got, c.want, c.completed)
			}
		}
	}
}

func TestTableLookupKeysAndDefaults(t *testing.T) {
	w := newWorld(t)
	for expr, want := range map[string]struct{ text, completed string }{
		`lookups.T.find(sender)`:                      {"yes", "boss@corp.example"},
		`lookups.T.get(sender.address, "x")`:          {"yes", "boss@corp.example"},
		`lookups.T.find(client.ip)`:                   {"app", "10.20.30.40"},
		`lookups.T.find("nobody")`:                    {"", "nobody"},
		`lookups.T.find("nobody", "x")`:               {"x", "nobody"},
		`lookups.T.find([sender.local, rcpt.domain])`: {"no", "boss, example.com"},
		`lookups.T.find(["a", "b"], "x")`:             {"x", "a, b"},
		`lookups.T.find([rcpt.domain, "b"], "x")`:     {"no", "example.com"},
		`lookups.T.find(vars.nothing, "x")`:           {"x", ""},
		`string(sender in lookups.T)`:                 {"true", "boss@corp.example"},
		`string(["a", "example.com"] in lookups.T)`:   {"true", "a, example.com"},
		`string(client.ip in lookups.T)`:              {"true", "10.20.30.40"},
		`sender in lookups.T ? "in" : "out"`:          {"in", "boss@corp.example"},
		"lookups.`has-dash`.find(sender)":             {"yes", "boss@corp.example"},
	} {
		for _, name := range []string{"fast", "slow"} {
			w.newTransaction()
			expr := strings.ReplaceAll(expr, "lookups.T", "lookups."+name)
			text, err := w.env.Text(expr)
			if err != nil {
				t.Errorf("Text(%s): %v", expr, err)
				continue
			}
			got, err := text.Eval(w.facts)
			if completed := strings.Join(append(w.fast.asked, w.table.asked...), ", "); got != want.text || completed != want.completed || err != nil {
				t.Errorf("%s: Eval() = %q, %v with lookups %s; want %+v", expr, got, err, completed, want)
			}
		}
	}
	w.facts.Sender = mail.Address{}
	for _, expr := range []string{
		`lookups.slow.find(sender) == "null"`, `[sender, "x"] in lookups.fast`, `sender.address in lookups.slow`, `lookups.fast.find(sender.domain) == ""`,
	} {
		if matched, err := condition(t, w.env, expr).Eval(w.facts); !matched || err != nil {
			t.Errorf("%s for the null sender: Eval() = %v, %v; want true", expr, matched, err)
		}
	}
	w.fast.err = errors.New("broken")
	for _, expr := range []string{
		`sender in lookups.fast`, `lookups.fast.find("x") == ""`, `lookups.away.find(sender) == ""`, `lookups.away.find(sender) == "" && client.login != ""`,
	} {
		if _, err := condition(t, w.env, expr).Eval(w.facts); err == nil {
			t.Errorf("%s: Eval() succeeded with a failing table, want an error", expr)
		}
		if matched, err := condition(t, w.env, expr+` || client.tls`).Eval(w.facts); !matched || err != nil {
			t.Errorf("%s || client.tls: Eval() error = %v, want true without an error", expr, err)
		}
	}
}

// Without a transaction, tables work and queries that need Sources fail.
func TestWithoutInquiry(t *testing.T) {
	w := newWorld(t)
	w.facts.Queries = nil
	if matched, err := condition(t, w.env, `lookups.slow.find(sender) == "yes" && client.name == ""`).Eval(w.facts); !matched || err != nil {
		t.Errorf("table lookup: Eval() = %v, %v; want true", matched, err)
	}
	for _, expr := range []string{`rcpt.known`, `dnsbl("x", client.ip) == ""`, `dns.takes_mail("x")`} {
		if _, err := condition(t, w.env, expr).Eval(w.facts); err == nil || !strings.Contains(err.Error(), "not available in this context") {
			t.Errorf("%s: Eval() error = %v, want the lookup to be unavailable", expr, err)
		}
	}
	w.facts.LookupClientName = func() (string, error) { return "found.example", nil }
	if matched, err := condition(t, w.env, `client.name == "found.example"`).Eval(w.facts); !matched || err != nil {
		t.Errorf("client.name: Eval() = %v, %v; want true", matched, err)
	}
}

// An unresponsive source costs a transaction one timeout. Circular and excessive queries fail.
func TestQueriesAreBounded(t *testing.T) {
	w := newWorld(t)
	completed := 0
	var known *Condition
	w.facts.Queries = NewQueryCache(context.Background(), time.Millisecond, &Sources{
		DNSBL: func(ctx context.Context, zone, key string) (string, error) {
			completed++
			<-ctx.Done()
			return "", ctx.Err()
		},
		Rejection: func(_ context.Context, f *Input) (string, error) {
			_, err := known.Eval(f)
			return "", err
		},
	})
	for i := range 10 {
		expr := fmt.Sprintf(`dnsbl("silent", "%d.example") != ""`, i)
		if _, err := condition(t, w.env, expr).Eval(w.facts); !errors.Is(err, context.DeadlineExceeded) {
			t.Fatalf("Eval() error = %v, want a timeout", err)
		}
	}
	if completed != 1 {
		t.Errorf("the unresponsive list was queried %d times, want 1", completed)
	}
	known = condition(t, w.env, `rcpt.known`)
	if _, err := known.Eval(w.facts); !errors.Is(err, errCircular) {
		t.Errorf("Eval() error = %v, want errCircular", err)
	}
	many := condition(t, w.env, `client.helo.split("").exists(x, dnsbl(x, client.ip) != "")`)
	w.newTransaction()
	var helo strings.Builder
	for i := range 200 {
		helo.WriteRune(rune('一' + i))
	}
	w.facts.Helo = helo.String()
	if _, err := many.Eval(w.facts); !errors.Is(err, errTooManyQueries) || len(w.asked) != maxQueries {
		t.Errorf("Eval() error = %v after %d queries, want errTooManyQueries after %d", err, len(w.asked), maxQueries)
	}
}

func TestInquiryTracesQueries(t *testing.T) {
	w := newWorld(t)
	_, _ = condition(t, w.env, `rcpt.known && lookups.slow.find(sender) == "yes" && dns.takes_mail("b.example") && dnsbl("bad", client.ip) != ""`).Eval(w.facts)
	var got []string
	for _, a := range w.facts.Queries.Completed() {
		got = append(got, fmt.Sprintf("%s: %s %v", a.Query, a.Result, a.Err))
	}
	want := []string{
		`rcpt.refusal of Info@example.com:  <nil>`, `lookups.slow.find("boss@corp.example"): yes <nil>`, `dns.takes_mail("b.example"): true <nil>`,
		`dnsbl("bad", "10.20.30.40"):  dnsbl("bad", "10.20.30.40"): no answer`,
	}
	if !slices.Equal(got, want) {
		t.Errorf("Completed() =\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}
