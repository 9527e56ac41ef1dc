package policy

import (
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"quorumta/mail"
	"quorumta/mail/parts"
	"quorumta/policy/taint"
)

// contentWorld returns facts with a message that has an attachment, a filter result and a rate limit. read
// counts the reads of the message.
func contentWorld(t *testing.T) (env *Env, f *Input, read *int) {
	t.Helper()
	env, err := New(Names{Filters: []string{"spam", "has-dash"}, Rates: []string{"accounts"}})
	if err != nil {
		t.Fatal(err)
	}
	message := "Subject: Buy\r\n pills\r\nX-Empty:\r\nContent-Type: multipart/mixed; boundary=e\r\n\r\n--e\r\n\r\n" + strings.Repeat("x", 1200) +
		"\r\n--e\r\nContent-Type: a/b; name=a.EXE.\r\n\r\n12345\r\n--e--\r\n"
	read = new(int)
	f = testFacts()
	f.Content = ContentOf(func() (io.Reader, error) { *read++; return strings.NewReader(message), nil })
	f.Content.Filters = map[string]FilterResult{"spam": {Score: 12, Found: "EICAR/1"}}
	f.Content.DKIM = func() ([]string, error) { return []string{"corp.example", "list.example"}, nil }
	f.Content.DMARC = func() (string, error) { return "fail", nil }
	f.Queries = NewQueryCache(t.Context(), time.Minute, &Sources{
		SPF:          func(context.Context, *Input) (string, error) { return "softfail", nil },
		RcptVerified: func(_ context.Context, f *Input) (bool, error) { return f.Rcpt.Local == "Info", nil },
		PolicyService: func(_ context.Context, address string, f *Input) (string, error) {
			return "DEFER " + address, nil
		},
		RateUsage: func(_ context.Context, rate string, _ *Input) (int64, error) { return int64(len(rate)), nil },
	})
	return env, f, read
}

func TestContentIsReadOnceAndOnDemand(t *testing.T) {
	env, f, read := contentWorld(t)
	for _, expr := range []string{
		`parts.exists(p, p.extension == "js") || client.tls`,
		`filters.spam.score > 5 && filters.spam.score >= 12.0 && filters.spam.found == "EICAR/1"`,
		"filters.`has-dash`.score == 0.0 && filters.`has-dash`.found == ''",
		`spf.result == "softfail" && rcpt.verified && rates.accounts.used == 8`,
		`policy_service("127.0.0.1:1") == "DEFER 127.0.0.1:1"`,
		`"corp.example" in dkim.domains && dkim.domains.exists(d, d == "list.example") && dmarc.result == "fail"`,
	} {
		matched, err := mustCondition(t, env, expr).Eval(f)
		if !matched || err != nil || *read > 0 {
			t.Errorf("%s: Eval() = %v, %v after %d reads; want true without reading the message", expr, matched, err, *read)
		}
	}
	for _, expr := range []string{
		`parts.exists(p, p.extension in ["exe", "js"] && p.name == "a.EXE." && p.type == "a/b" && p.size == 5)`,
		`size(parts) == 2 && parts[0].size > 1000`,
		`fields.exists(f, f.matches("^Subject:.*pills")) && "X-Empty: " in fields`,
		`message.longest_line == 1200`,
	} {
		matched, err := mustCondition(t, env, expr).Eval(f)
		if !matched || err != nil {
			t.Errorf("%s: Eval() = %v, %v; want true", expr, matched, err)
		}
	}
	if *read != 1 {
		t.Errorf("the message was read %d times, want 1", *read)
	}
	text, err := env.Template(`${parts.map(p, p.name)} ${filters.spam.score} ${dkim.domains} ${filters.spam.found}`, ContentStageGroups()...)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := text.Eval(f); got != ", a.EXE. 12.0 corp.example, list.example EICAR/1" || err != nil {
		t.Errorf("Eval() = %q, %v; want the part names, score, domains and finding", got, err)
	}
	if marked, err := text.EvalMarked(f); err != nil || !taint.IsTainted(marked) || taint.Unmark(marked) != ", a.EXE. 12.0 corp.example, list.example EICAR/1" {
		t.Errorf("Marked() = %q, %v; want the result of Eval with taint markers", marked, err)
	}
	var completed []string
	for _, a := range f.Queries.Completed() {
		completed = append(completed, a.Query+": "+a.Result)
	}
	for _, want := range []string{
		"rcpt.verified of Info@example.com: true", "rates.accounts.used: 8",
		`policy_service("127.0.0.1:1"): DEFER 127.0.0.1:1`, "dkim.domains: corp.example, list.example", "parts: 2",
	} {
		if !slices.Contains(completed, want) {
			t.Errorf("Completed() lacks %s: got %q", want, completed)
		}
	}
}

func mustCondition(t *testing.T, env *Env, expr string) *Condition {
	t.Helper()
	c, err := env.Condition(expr, ContentStageGroups()...)
	if err != nil {
		t.Fatalf("Condition(%s): %v", expr, err)
	}
	return c
}

// Content errors matter only if the result depends on the content.
func TestMalformedOrMissingContentIsAnError(t *testing.T) {
	env, f, _ := contentWorld(t)
	f.Content = ContentOf(func() (io.Reader, error) { return strings.NewReader("no header\r\n\r\n"), nil })
	for _, expr := range []string{`parts.exists(p, p.extension == "exe")`, `size(fields) == 0`, `message.longest_line > 998`} {
		if _, err := mustCondition(t, env, expr).Eval(f); !errors.Is(err, parts.ErrMalformed) {
			t.Errorf("%s: Eval() error = %v, want ErrMalformed", expr, err)
		}
		if matched, err := mustCondition(t, env, expr+` || client.tls`).Eval(f); !matched || err != nil {
			t.Errorf("%s || client.tls: Eval() error = %v, want true without an error", expr, err)
		}
	}
	f.Content, f.Queries = nil, nil
	for _, expr := range []string{`size(parts) == 0`, `dmarc.result == "pass"`} {
		if _, err := mustCondition(t, env, expr).Eval(f); !errors.Is(err, errNoSource) {
			t.Errorf("%s without content: Eval() error = %v, want errNoSource", expr, err)
		}
	}
}

// A policy service is queried again once the content has been received.
func TestRecipientQueriesAreCachedPerRecipient(t *testing.T) {
	env, f, _ := contentWorld(t)
	content := f.Content
	condition := mustCondition(t, env, `rcpt.verified && policy_service("a:1") != "" && rates.accounts.used > 0`)
	for _, stage := range []*Content{nil, content} {
		f.Content = stage
		for _, local := range []string{"Info", "nobody", "Info"} {
			f.Rcpt = mail.Address{Local: local, Domain: "example.com"}
			if matched, err := condition.Eval(f); matched != (local == "Info") || err != nil {
				t.Errorf("Eval() for %s = %v, %v; want true only for Info", local, matched, err)
			}
		}
	}
	if n := len(f.Queries.Completed()); n != 5 {
		t.Errorf("%d queries ran, want 2 for rcpt.verified, 2 for the service and 1 for the rate limit: %+v", n, f.Queries.Completed())
	}
}

func TestContentVariableErrorsSuggestAFix(t *testing.T) {
	env, _, _ := contentWorld(t)
	for expr, want := range map[string]string{
		`parts.exists(p, p.extension == "exe")`: "1:1: parts is not available here; only policy.content rules can use it",
		`filters.spam.score > 5`:                "1:1: filters.spam.score is not available here; only policy.content rules",
		`message.longest_line > 998`:            "1:1: message.longest_line is not available here; only policy.content rules",
		`"a" in dkim.domains`:                   "1:8: dkim.domains is not available here",
		`header["x"] == ""`:                     "1:1: header is not available here; only policy.content rules",
	} {
		if _, err := env.Condition(expr); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("Condition(%s) at RCPT: error = %v, want %s", expr, err, want)
		}
	}
	for expr, want := range map[string]string{
		`spf.result == "fail"`:             "spf.result is available only in policy rules",
		`rates.accounts.used > 5`:          "rates.accounts.used is available only in policy rules",
		`policy_service("a:1") == "DEFER"`: "policy_service is available only in policy rules",
	} {
		if _, err := env.Condition(expr, "client", "rcpt"); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("Condition(%s) in a router: error = %v, want %s", expr, err, want)
		}
	}
	if _, err := env.Condition(`spf.result == "fail"`, "client", "asked"); err == nil ||
		!strings.Contains(err.Error(), "spf.result is not available here; you can use only client") {
		t.Errorf("spf.result before MAIL: error = %v, want it to be unavailable", err)
	}
	for expr, want := range map[string]string{
		`filters.spam > 5`:                      "1:1: unknown name filters.spam; filters has only: spam.score, spam.found",
		`filters.spm.score > 5`:                 "1:1: unknown name filters.spm.score; did you mean filters.spam.score?",
		`filters.has-dash.score > 5`:            "1:1: enclose a name that contains a dash in backticks: filters.`has-dash`.score",
		`rates.accounts > 5`:                    "1:1: unknown name rates.accounts; rates has only: accounts.used",
		`parts.extension == "exe"`:              "1:1: unknown name parts.extension; parts is a list: test its items with parts.exists(",
		`parts.exists(p, p.ext == "exe")`:       "1:18: a MIME part has no field ext; its fields are name, extension, type and size",
		`parts.exists(p, p.size > "5")`:         `1:24: ">" cannot be applied to an integer and a string`,
		`parts == "exe"`:                        `1:7: "==" cannot be applied to a list of MIME parts and a string`,
		`filters.spam.score == 5`:               `1:20: "==" cannot be applied to a floating-point number and an integer; write the number with a decimal point, as in 5.0`,
		`rates.accounts.used`:                   "1:1: the expression returns an integer",
		`policy_service("127.0.0.1:10023")`:     "1:1: the expression returns a string, but a boolean is required; add a comparison",
		`policy_service("127.0.0.1") == ""`:     `1:16: expected a policy service address such as "127.0.0.1:10023" or "/run/service.sock", got "127.0.0.1"`,
		`policy_service(127.0.0.1:10023) != ""`: `1:16: write an IP address as`,
	} {
		if _, err := env.Condition(expr, ContentStageGroups()...); err == nil || !strings.HasPrefix(err.Error(), want) || strings.Contains(err.Error(), "\n") {
			t.Errorf("%s\n got %v\nwant %s", expr, err, want)
		}
	}
}

// message.valid_addresses depends only on the header, even if the body cannot be parsed.
func TestValidAddressesIgnoresTheBody(t *testing.T) {
	for to, want := range map[string]bool{"=?utf-8?q?B=2C_A?=\r\n <a@b.example>": true, "M\xfcller <a@b.example>": true, "root": false, "<a@b.example": false} {
		env, f, _ := contentWorld(t)
		message := "To: " + to + "\r\nContent-Type: multipart/mixed; boundary=" + strings.Repeat("b", 50_000) + "\r\n\r\n"
		f.Content = ContentOf(func() (io.Reader, error) { return strings.NewReader(message), nil })
		if _, err := f.Content.Parts(); !errors.Is(err, parts.ErrMalformed) {
			t.Fatalf("Parts() error = %v, want ErrMalformed", err)
		}
		if got, err := mustCondition(t, env, "message.valid_addresses").Eval(f); got != want || err != nil {
			t.Errorf("%q: Eval() = %v, %v; want %v", to, got, err, want)
		}
	}
}
