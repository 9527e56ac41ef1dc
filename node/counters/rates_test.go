package counters

import (
	"bufio"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.opentelemetry.io/otel/metric/noop"

	"quorumta/config"
	"quorumta/config/value"
	"quorumta/internal/testenv"
	"quorumta/mail"
	"quorumta/policy"
	"quorumta/security/login"
	"quorumta/smtp"
	"quorumta/smtp/rules"
	"quorumta/toolchain/compile"
	"quorumta/toolchain/inbound"
	"quorumta/toolchain/simulation"
)

// load loads a minimal configuration with more appended.
func load(t *testing.T, dir, more string) *config.File {
	t.Helper()
	for _, name := range []string{"ca.pem", "n1.pem", "n1.key"} {
		if err := os.WriteFile(filepath.Join(dir, name), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	path := filepath.Join(dir, "quorumta.yaml")
	const text = `node: n1
hostname: relay1.example.com
postmaster: postmaster@corp.example
cluster: {members: {n1: "127.0.0.1:7900"}, tls: {ca: ca.pem, cert: n1.pem, key: n1.key}}
routers: [{name: internet, mx: {}}]
`
	if err := os.WriteFile(path, []byte(text+more), 0o600); err != nil {
		t.Fatal(err)
	}
	f, err := config.Load(path, "")
	if err != nil {
		t.Fatal(err)
	}
	return f
}

// testServer runs SMTP sessions against a configuration's rate limits.
type testServer struct {
	t      *testing.T
	policy smtp.Policy
	by     Shared
}

func newTestServer(t *testing.T, f *config.File) testServer {
	t.Helper()
	by, err := NewStandalone(time.Now)
	if err != nil {
		t.Fatal(err)
	}
	f.Listeners = []value.Listener{{Name: "submission", Logins: []string{"staff"}}}
	o, err := inbound.New(f, inbound.ListenerSet{}, inbound.Answers{Counters: by.ForInbound()})
	if err != nil {
		t.Fatal(err)
	}
	o.Policy.Inspection.Routers = nil
	return testServer{t, o.Policy, by}
}

// runSession sends the client's lines and returns the transcript.
func (r testServer) runSession(c simulation.Client, lines ...string) string {
	r.t.Helper()
	o := smtp.Options{
		Hostname: "relay1.example.com", Policy: r.policy, Log: slog.New(slog.DiscardHandler),
		Listeners: []smtp.Listener{{Name: "submission", TLS: smtp.TLSOff}},
	}
	if r.policy.Logins != nil {
		o.Listeners[0].Logins = []string{"staff"}
	}
	if !c.Addr.IsValid() {
		c.Addr = netip.MustParseAddr("192.0.2.1")
	}
	c.Written = true
	var out strings.Builder
	if err := simulation.Play(r.t.Context(), o, c, bufio.NewReader(strings.NewReader(strings.Join(lines, "\n")+"\n")), &out); err != nil {
		r.t.Fatal(err)
	}
	return out.String()
}

// message returns the client's lines for one mail transaction.
func message(from string, to ...string) []string {
	lines := []string{"MAIL FROM:<" + from + ">"}
	for _, a := range to {
		lines = append(lines, "RCPT TO:<"+a+">")
	}
	return append(lines, "DATA", "Subject: x", "", "x", ".")
}

const toAll = "policy: {rcpt: [{name: all, do: accept}]}\n"

// TestQuotasComeFromLookupTable also checks that the spellings of a login share one quota.
func TestQuotasComeFromLookupTable(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "quota"), []byte("bob@corp.example 2\nann@corp.example unlimited\neve@corp.example many\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	f := load(t, dir, toAll+`lookups: [{name: quota, file: quota}]
rates:
  - {name: accounts, if: client.login != "", per: client.login, messages: "${lookups.quota.get(client.login, '1')}/1h", reply: "450 4.7.1 ${client.login} has sent enough"}
`)
	d, err := compile.NewTableCache(noop.NewMeterProvider().Meter(""))
	if err != nil {
		t.Fatal(err)
	}
	o, err := d.Open(f)
	if err != nil {
		t.Fatal(err)
	}
	defer o.Discard()
	o.Activate()
	r := newTestServer(t, f)
	send := func(login string) string {
		return r.runSession(simulation.Client{TLS: true, Login: login}, append([]string{"EHLO x"}, message("a@corp.example", "b@example.org")...)...)
	}
	for i, c := range []struct{ login, want string }{
		{"bob@corp.example", "accepted:"},
		{"BOB@corp.example", "accepted:"},
		{"bob+1@corp.example", "< 450 4.7.1 bob+1@corp.example has sent enough"},
		{"bob@corp.example", "< 450 4.7.1"},
		{"ann@corp.example", "accepted:"},
		{"ann@corp.example", "accepted:"},
		{"joe@corp.example", "accepted:"},
		{"joe@corp.example", "< 450 4.7.1"},
		{"eve@corp.example", "< 451 4.3.5"}, // the table's value is not a number
	} {
		if out := send(c.login); !strings.Contains(out, c.want) {
			t.Errorf("%d: %s: want %s, got\n%s", i+1, c.login, c.want, out)
		}
	}
}

// TestFailedLimitLookupFollowsOnError checks that mail is deferred, or the limit skipped.
func TestFailedLimitLookupFollowsOnError(t *testing.T) {
	for onError, want := range map[string]string{"defer": "< 451 4.3.5", "skip": "accepted:"} {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, "quota"), []byte("x 1\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		f := load(t, dir, toAll+`lookups: [{name: quota, file: quota}]
rates:
  - {name: all, messages: "${lookups.quota.get(sender)}/1h", on_error: `+onError+`}
`)
		f.Env().Bind(nil, nil, map[string]policy.Table{"quota": failingTable{}})
		if out := newTestServer(t, f).runSession(simulation.Client{},
			append([]string{"EHLO x"}, message("a@example.net", "b@example.org")...)...); !strings.Contains(out, want) {
			t.Errorf("%s: want %s, got\n%s", onError, want, out)
		}
	}
}

type failingTable struct{}

func (failingTable) Find(context.Context, string) (string, bool, error) {
	return "", false, errors.New("gone")
}
func (failingTable) Get(context.Context, string) (string, bool, error) {
	return "", false, errors.New("gone")
}
func (failingTable) MayBlock() bool { return true }

// TestExceededLimitAppliesVerdict covers reject, hold and discard. Mail that one limit rejects does not count
// toward the others.
func TestExceededLimitAppliesVerdict(t *testing.T) {
	f := load(t, t.TempDir(), toAll+`rates:
  - {name: held, if: sender.domain == "held.example", messages: 1/1h, do: hold}
  - {name: dropped, if: sender.domain == "dropped.example", recipients: 1/1h, do: discard}
  - {name: hour, if: sender.domain == "both.example", messages: 2/1h, do: reject}
  - {name: minute, if: sender.domain == "both.example" && sender.local != "x", messages: 1/1m}
  - {name: large, if: sender.domain == "large.example", bytes: 100KB/1d, do: reject}
  - {name: trial, messages: 0/1h, dry_run: true}
`)
	r := newTestServer(t, f)
	send := func(lines ...string) string {
		return r.runSession(simulation.Client{}, append([]string{"EHLO x"}, lines...)...)
	}
	if out := send(append(message("a@held.example", "b@x.example"), message("a@held.example", "b@x.example")...)...); strings.Count(out, "accepted:") != 2 ||
		strings.Count(out, "held puts it on hold") != 1 {
		t.Errorf("want 2 messages accepted and 1 of them held, got\n%s", out)
	}
	if out := send(message("a@dropped.example", "first@x.example", "second@x.example")...); !strings.Contains(out, "to <first@x.example>") ||
		strings.Contains(out, "to <second@x.example>") {
		t.Errorf("want the second recipient discarded, got\n%s", out)
	}
	attempts := func(senders ...string) (lines []string) {
		for _, sender := range senders {
			lines = append(lines, "MAIL FROM:"+sender, "RCPT TO:<b@x.example>", "RSET")
		}
		return lines
	}
	out := send(attempts("<a@both.example>", "<a@both.example>", "<a@both.example>", "<x@both.example>", "<x@both.example>")...)
	if strings.Count(out, "< 450 4.7.1") != 2 || strings.Count(out, "< 550 5.7.1") != 1 {
		t.Errorf("want 2 deferrals and 1 rejection, got\n%s", out)
	}
	out = send(attempts("<a@large.example> SIZE=90000", "<a@large.example> SIZE=90000", "<b@large.example> SIZE=110000")...)
	if strings.Count(out, "< 550 5.7.1") != 1 {
		t.Errorf("want only the oversized message rejected, got\n%s", out)
	}
}

// TestPolicyRulesSeeRateUsage covers the variable rates.NAME.used.
func TestPolicyRulesSeeRateUsage(t *testing.T) {
	f := load(t, t.TempDir(), `policy: {rcpt: [{name: third, if: rates.hour.used > 2, do: reject, reply: "550 5.7.1 ${rates.hour.used} of you"}, {name: all, do: accept}]}
rates: [{name: hour, per: sender.domain, messages: 100/1h}]
`)
	r, again := newTestServer(t, f), message("a@example.net", "b@example.org")
	if out := r.runSession(simulation.Client{}, slices.Concat([]string{"EHLO x"}, again, again, again)...); strings.Count(out, "accepted:") != 2 ||
		!strings.Contains(out, "< 550 5.7.1 3 of you") {
		t.Errorf("want 2 messages accepted and the third rejected, got\n%s", out)
	}
}

// singleUserBackend is an authentication backend that accepts only ann.
type singleUserBackend struct{}

func (singleUserBackend) Check(_ context.Context, _ []string, name, password string) (string, error) {
	if name == "ann" && password == "right" {
		return "ann", nil
	}
	return "", nil
}

func (singleUserBackend) LoginByCertificate([]string, string) string { return "" }

func (singleUserBackend) IsStillValid(context.Context, []string, string, time.Time) bool { return true }

func (singleUserBackend) AccountNames([]string, string, []string) []string { return nil }

func (singleUserBackend) LoginOrigin([]string, string) string { return "" }

func (singleUserBackend) MaySend(context.Context, []string, string, mail.Address) (bool, error) {
	return true, nil
}

// greeted is closed when the server sends its greeting.
type greeted chan struct{}

func (g greeted) Write(p []byte) (int, error) {
	if strings.Contains(string(p), "< 220 ") {
		close(g)
	}
	return len(p), nil
}

// TestConcurrentConnectionsAreLimited also checks that a closed connection frees its slot.
func TestConcurrentConnectionsAreLimited(t *testing.T) {
	f := load(t, t.TempDir(), toAll+"rates: [{name: strangers, per: client.ip, connections: 1}]\n")
	r := newTestServer(t, f)
	lines, more := io.Pipe()
	first, gone := make(greeted), make(chan error, 1)
	go func() {
		o := smtp.Options{
			Hostname: "relay1.example.com", Policy: r.policy, Log: slog.New(slog.DiscardHandler),
			Listeners: []smtp.Listener{{Name: "submission", TLS: smtp.TLSOff}},
		}
		gone <- simulation.Play(t.Context(), o, simulation.Client{Addr: netip.MustParseAddr("192.0.2.1"), Written: true}, bufio.NewReader(lines), first)
	}()
	<-first
	if out := r.runSession(simulation.Client{}, "EHLO x"); !strings.HasPrefix(out, "< 421 4.7.1 Connection rate limit exceeded") {
		t.Errorf("second concurrent connection got %s, want 421", out)
	}
	if out := r.runSession(simulation.Client{Addr: netip.MustParseAddr("192.0.2.2")}, "EHLO x"); !strings.HasPrefix(out, "< 220 ") {
		t.Errorf("connection from another address got %s, want 220", out)
	}
	_ = more.Close()
	if err := <-gone; err != nil {
		t.Error(err)
	}
	if out := r.runSession(simulation.Client{}, "EHLO x"); !strings.HasPrefix(out, "< 220 ") {
		t.Errorf("connection after the first one closed got %s, want 220", out)
	}
}

// TestFailedLoginsBlockClient checks that the client can neither log in nor connect, while others can.
func TestFailedLoginsBlockClient(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	f := load(t, t.TempDir(), toAll+"rates: [{name: guessing, per: client.ip, failed_logins: 2/1h}]\n")
	r := newTestServer(t, f)
	r.policy.Logins = NewLoginGuard(singleUserBackend{}, r.policy.Rates, r.by, new(login.Lockout), nil, slog.New(slog.DiscardHandler))
	auth := func(password string) string {
		return "AUTH PLAIN " + base64.StdEncoding.EncodeToString([]byte("\x00ann\x00"+password))
	}
	guesser, other := simulation.Client{TLS: true, Addr: netip.MustParseAddr("2001:db8::1")}, simulation.Client{TLS: true}
	if out := r.runSession(guesser, "EHLO x", auth("a"), auth("b"), auth("right")); strings.Count(out, "< 535 ") != 2 || strings.Count(out, "< 454 ") != 1 {
		t.Errorf("want two 535 replies and then 454, got\n%s", out)
	}
	guesser.Addr = netip.MustParseAddr("2001:db8::2") // another address in the same network
	if out := r.runSession(guesser, "EHLO x"); !strings.HasPrefix(out, "< 421 4.7.1 Too many failed login attempts") {
		t.Errorf("want 421 for the blocked network, got\n%s", out)
	}
	if out := r.runSession(other, "EHLO x", auth("right")); !strings.Contains(out, "< 235 ") {
		t.Errorf("want 235 for another client, got\n%s", out)
	}
}

// Other clients' failures do not lock an account out at an address where it has logged in before. Failures in
// the web UI also block SMTP AUTH.
func TestFailedLoginsOfOthersDoNotLockOutKnownClients(t *testing.T) {
	f := load(t, t.TempDir(), toAll+"rates: [{name: guessing, per: client.login, failed_logins: 2/1h}]\n")
	r := newTestServer(t, f)
	var seen login.Lockout
	r.policy.Logins = NewLoginGuard(singleUserBackend{}, r.policy.Rates, r.by, &seen, nil, slog.New(slog.DiscardHandler))
	auth := func(password string) string {
		return "AUTH PLAIN " + base64.StdEncoding.EncodeToString([]byte("\x00ann\x00"+password))
	}
	from := func(address string) simulation.Client {
		return simulation.Client{TLS: true, Addr: netip.MustParseAddr(address)}
	}
	expectReply := func(address, password, want string) {
		t.Helper()
		if out := r.runSession(from(address), "EHLO x", auth(password)); !strings.Contains(out, want) {
			t.Errorf("AUTH from %s with %q: want %s, got\n%s", address, password, want, out)
		}
	}
	expectReply("192.0.2.7", "right", "< 235 ")
	expectReply("203.0.113.66", "a", "< 535 ")
	expectReply("203.0.113.66", "b", "< 535 ")
	expectReply("203.0.113.66", "right", "< 454 ")
	expectReply("192.0.2.7", "right", "< 235 ")
	for range login.MaxFailedAttempts {
		seen.BeginAttempt("192.0.2.7", time.Now())
	}
	expectReply("192.0.2.7", "right", "< 454 ")
}

// TestGreylistingDefersNewSenders checks the delay and expiry, and that senders that differ only in a number
// are the same.
func TestGreylistingDefersNewSenders(t *testing.T) {
	f := load(t, t.TempDir(), "policy: {rcpt: [{name: strangers, greylist: 5m}, {name: all, do: accept}]}\n")
	synctest.Test(t, func(t *testing.T) {
		r := newTestServer(t, f)
		query := func(client, from, to string) policy.Verdict {
			sender, err1 := mail.ParseAddress(from)
			rcpt, err2 := mail.ParseAddress(to)
			if err := errors.Join(err1, err2); err != nil {
				t.Fatal(err)
			}
			o, err := rules.Decide(r.policy.Rcpt.(smtp.Rules), &policy.Input{ClientIP: netip.MustParseAddr(client), Sender: sender, Rcpt: rcpt}, nil)
			if err != nil {
				t.Fatal(err)
			}
			return o.Verdict
		}
		for i, c := range []struct {
			after          time.Duration
			client, sender string
			want           policy.Verdict
		}{
			{0, "192.0.2.1", "list-17@example.net", policy.Defer},
			{time.Minute, "192.0.2.1", "list-17@example.net", policy.Defer},
			{4 * time.Minute, "192.0.2.77", "list-17@example.net", policy.Accept},
			{30 * 24 * time.Hour, "192.0.2.1", "LIST-18@example.net", policy.Accept},
			{0, "198.51.100.1", "list-18@example.net", policy.Defer},
			{3 * 24 * time.Hour, "198.51.100.1", "list-18@example.net", policy.Defer},
			{36 * 24 * time.Hour, "192.0.2.1", "list-17@example.net", policy.Defer},
		} {
			time.Sleep(c.after)
			if got := query(c.client, c.sender, "ann@corp.example"); got != c.want {
				t.Errorf("step %d: verdict = %s, want %s", i+1, got, c.want)
			}
		}
	})
}

// TestInvalidRatesAreRejected checks the text and position of each error.
func TestInvalidRatesAreRejected(t *testing.T) {
	dir := t.TempDir()
	load(t, dir, "")
	for text, want := range map[string]string{
		`{name: a}`:                                                 "sets no limit",
		`{name: a, messages: 100}`:                                  "use the form COUNT/PERIOD",
		`{name: a, messages: 100/90d}`:                              "the period must be between 1s and 31d",
		`{name: a, messages: many/1h}`:                              "expected a number",
		`{name: a, per: client.lgoin, messages: 1/1h}`:              "client.lgoin",
		`{name: a, per: client.login, connections: 1/1h}`:           "clients connect before they authenticate",
		`{name: a, per: rcpt.domain, messages: 1/1h}`:               "rcpt",
		`{name: a, connections: 1/1h, do: hold}`:                    `"hold" is not a valid value`,
		`{name: a, messages: 1/1h, do: hold, reply: "450 4.7.1 x"}`: "\"reply\" applies only to rate limits",
	} {
		path := filepath.Join(dir, "quorumta.yaml")
		good, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		wrong := filepath.Join(dir, "wrong.yaml")
		if err := os.WriteFile(wrong, fmt.Appendf(good, "rates:\n  - %s\n", text), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := config.Load(wrong, ""); err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), "wrong.yaml:7:") {
			t.Errorf("Load with %s = %v, want the matching error at wrong.yaml:7", text, err)
		}
	}
}

// TestFailureRateBlocksSenderUntilReset also checks that other senders are unaffected.
func TestFailureRateBlocksSenderUntilReset(t *testing.T) {
	f := load(t, t.TempDir(), toAll+"rates: [{name: bouncing, per: sender, failures: 30% of 10/1h, do: reject}]\n")
	r := newTestServer(t, f)
	tried, err := FailureCounter(f, r.by)
	if err != nil {
		t.Fatal(err)
	}
	ann := mail.Address{Local: "ann", Domain: "corp.example"}
	for i, step := range []struct {
		succeeded, failed int
		want              string
	}{
		{2, 7, "250 2.0.0"}, // below the minimum of ten
		{15, 0, "250 2.0.0"},
		{1, 3, "550 5.7.1 Too many of your recent messages have failed"},
	} {
		for n := range step.succeeded + step.failed {
			tried(t.Context(), &policy.Input{Sender: ann}, n >= step.succeeded)
		}
		if got := r.runSession(simulation.Client{},
			append([]string{"EHLO x"}, message("Ann+x@corp.example", "bob@example.com")...)...); !strings.Contains(got, step.want) {
			t.Errorf("step %d: want %s, got\n%s", i, step.want, got)
		}
	}
	if got := r.runSession(simulation.Client{},
		append([]string{"EHLO x"}, message("bob@corp.example", "bob@example.com")...)...); !strings.Contains(got, "250 2.0.0") {
		t.Errorf("want another sender's mail accepted, got\n%s", got)
	}
	if n, err := r.by.resetCounts(t.Context(), "", "ann@corp.example"); n.Changed != 2 || err != nil {
		t.Errorf("resetCounts() = %+v, %v; want 2, nil", n, err)
	}
	if got := r.runSession(simulation.Client{},
		append([]string{"EHLO x"}, message("ann@corp.example", "bob@example.com")...)...); !strings.Contains(got, "250 2.0.0") {
		t.Errorf("want mail accepted after the reset, got\n%s", got)
	}
	if tried, err := FailureCounter(load(t, t.TempDir(), "rates: [{name: all, messages: 1/1h}]\n"), r.by); tried != nil || err != nil {
		t.Errorf("Outcomes() without a failure limit returned error %v, want no counter and no error", err)
	}
}

// TestBytesAreCountedWithoutSIZE checks that the actual size counts, whatever the client announced. A message
// that exceeds the limit is rejected after DATA and uses none of the quota.
func TestBytesAreCountedWithoutSIZE(t *testing.T) {
	sized := func(announce string, n int) []string {
		lines := message("a@corp.example", "b@example.org")
		lines[0] += announce
		lines[len(lines)-2] = strings.Repeat("x", n)
		return append([]string{"EHLO x"}, lines...)
	}
	for _, do := range []struct{ do, refused string }{
		{"", "< 450 4.7.1 Data rate limit exceeded"}, {", do: reject", "< 550 5.7.1 Data rate limit exceeded"},
		{", do: discard", "< 250 2.0.0 Ok"}, {", do: hold", "accepted:"},
	} {
		for _, announce := range []string{"", " SIZE=1", " SIZE=3000"} {
			r := newTestServer(t, load(t, t.TempDir(), toAll+"rates: [{name: volume, per: client.ip, bytes: 2KB/1h"+do.do+"}]\n"))
			if out := r.runSession(simulation.Client{}, sized(announce, 900)...); announce != " SIZE=3000" && !strings.Contains(out, "accepted:") {
				t.Errorf("%q%s: want the first message accepted, got %s", announce, do.do, out)
			}
			out := r.runSession(simulation.Client{}, sized(announce, 3000)...)
			if !strings.Contains(out, do.refused) || strings.Contains(out, "accepted:") != (do.refused == "accepted:") {
				t.Errorf("%q%s: oversized message: want %s, got %s", announce, do.do, do.refused, out)
			}
			if out := r.runSession(simulation.Client{}, sized("", 900)...); do.do == "" && !strings.Contains(out, "accepted:") {
				t.Errorf("%q%s: want another small message accepted, got %s", announce, do.do, out)
			}
		}
	}
}

// A quota is reported to the recipient, so that a search finds it. The limit of a client's address is reported at once.
func TestStageOfAMessageLimit(t *testing.T) {
	for per, delayed := range map[string]bool{"sender.address": true, "client.ip": false} {
		r := newTestServer(t, load(t, t.TempDir(), toAll+"rates: [{name: hourly, per: "+per+", messages: 1/1h}]\n"))
		lines := []string{"EHLO x", "MAIL FROM:<a@corp.example>", "RSET", "MAIL FROM:<a@corp.example>", "RCPT TO:<b@x.example>"}
		out := r.runSession(simulation.Client{}, lines...)
		if strings.Count(out, "< 450 4.7.1") != 1 || strings.Contains(out, "< 503") == delayed {
			t.Errorf("per %s: want one deferral, delayed until RCPT: %t, got\n%s", per, delayed, out)
		}
	}
}
