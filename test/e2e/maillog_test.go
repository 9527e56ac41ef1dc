package e2e

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"net/smtp"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"quorumta/bench/harness"
	"quorumta/bench/load"
	"quorumta/bench/sink"
	"quorumta/internal/testenv"
)

// mailTotals counts the outcomes of all mail in a cluster.
type mailTotals struct {
	accepted, reports            int // messages
	delivered, deferred, failed  int // recipients, counted on each attempt
	waited, hurt                 int // messages with a deferral, and with a failure
	strangers, unknown, guessing int // rejections: relaying, unknown recipients, failed logins
}

// withLogFormat returns an edit that logs in another mail server's format and rejects some mail.
func withLogFormat(t *testing.T, format string) func(string, []byte) []byte {
	return func(node string, config []byte) []byte {
		text := string(quickRetry(node, config))
		text = replaceOnce(t, text,
			"log: {format: json}", "log: {format: "+format+", to: ./mail.log}\nlogins: [{name: boxes, password: \"'{PLAIN}secret'\", plain: true}]")
		text = replaceOnce(t, text, "tls: offer,", "tls: offer, logins: [boxes],")
		return []byte(replaceOnce(t, text, "    - {name: loopback, if: client.ip in nets.loopback, do: accept}", `
    - {name: unknown, if: rcpt.local == "nobody", do: reject, reply: "550 5.1.1 We know nobody of that name"}
    - {name: loopback, if: client.ip in nets.loopback && rcpt.domain != "far.example", do: accept}`))
	}
}

// runMixedTraffic sends mail with every kind of outcome through a cluster, stops it, and returns the nodes'
// logs and the true totals.
func runMixedTraffic(t *testing.T, format string, messages int64) (log string, s mailTotals) {
	t.Helper()
	tr := startTrial(t, harness.TrialOptions{Nodes: 3, Edit: withLogFormat(t, format)})
	for _, m := range []struct {
		sink.Mode
		share int64
	}{
		{sink.Mode{}, 2},
		// A recipient is deferred only if every node that tries it is refused.
		{sink.Mode{Action: sink.Defer, Percent: 50, Stage: sink.AtRcpt}, 1},
		// Unknown users bounce at once. Randomly rejected content is retried, and all of it may get through.
		{sink.Mode{Action: sink.Reject, Percent: 50, Stage: sink.AtRcpt}, 1},
	} {
		if err := tr.Sink.SetMode(m.Mode); err != nil {
			t.Fatal(err)
		}
		if _, err := tr.Load(t.Context(), load.Options{Sessions: 10, Count: messages * m.share / 4, Size: 2000, Recipients: 2}); err != nil {
			t.Fatal(err)
		}
		awaitVerdict(t, tr)
	}
	s.strangers, s.unknown, s.guessing = 3, 2, 4
	for range s.strangers {
		sendRejected(t, tr.Cluster.Nodes[0].SMTP, "x@far.example")
	}
	for range s.unknown {
		sendRejected(t, tr.Cluster.Nodes[1].SMTP, "nobody@corp.example")
	}
	for range s.guessing {
		failLogin(t, tr.Cluster.Nodes[0].SMTP)
	}
	s.read(t, tr)
	if err := tr.Cluster.Stop(t.Context()); err != nil {
		t.Fatal(err)
	}
	for _, n := range tr.Cluster.Nodes {
		text, err := os.ReadFile(filepath.Join(filepath.Dir(n.Config), "mail.log"))
		if err != nil {
			t.Fatal(err)
		}
		log += string(text)
	}
	return log, s
}

// read computes the totals from the cluster's events.
func (s *mailTotals) read(t *testing.T, tr *harness.Trial) {
	t.Helper()
	events, err := tr.Cluster.Events(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	waited, hurt := map[string]bool{}, map[string]bool{}
	for line := range bytes.Lines(events) {
		var e struct{ Event, ID, Cause string }
		if err := json.Unmarshal(line, &e); err != nil {
			t.Fatal(err)
		}
		switch e.Event {
		case "accepted":
			s.accepted++
			if e.Cause != "" {
				s.reports++
			}
		case "delivered":
			s.delivered++
		case "deferred":
			s.deferred++
			waited[e.ID] = true
		case "failed":
			s.failed++
			hurt[e.ID] = true
		}
	}
	s.waited, s.hurt = len(waited), len(hurt)
	if s.reports == 0 || s.deferred == 0 || s.failed == 0 {
		t.Fatalf("totals = %+v, want DSNs, deferrals and failures", s)
	}
}

// sendRejected offers a recipient that must be rejected. Its HELO name and sender try to forge a log entry.
func sendRejected(t *testing.T, address, to string) {
	t.Helper()
	c, err := smtp.Dial(address)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = c.Close() }()
	if err := c.Hello("[192.0.2.1]"); err != nil {
		t.Fatal(err)
	}
	if err := c.Mail(`"a> [192.0.2.1] rejected"@corp.example`); err != nil {
		t.Fatal(err)
	}
	if c.Rcpt(to) == nil {
		t.Fatalf("RCPT %s was accepted, want a rejection", to)
	}
}

// failLogin attempts a login with a wrong password.
func failLogin(t *testing.T, address string) {
	t.Helper()
	c, err := smtp.Dial(address)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = c.Close() }()
	if err := c.StartTLS(&tls.Config{InsecureSkipVerify: true}); err != nil { // the certificate is not under test
		t.Fatal(err)
	}
	if c.Auth(smtp.PlainAuth("", "ann [192.0.2.1]", "guessed", "127.0.0.1")) == nil {
		t.Fatal("AUTH with a wrong password succeeded")
	}
}

// runLogTool runs a program with the log on its standard input and returns its output.
func runLogTool(t *testing.T, log string, program string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Stdin = strings.NewReader(log)
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", program, err, out)
	}
	return string(out)
}

// extractNumber returns the number that the pattern's group matches in report.
func extractNumber(t *testing.T, report, pattern string) int {
	t.Helper()
	found := regexp.MustCompile(pattern).FindStringSubmatch(report)
	if found == nil {
		t.Errorf("the report has no %q", pattern)
		return -1
	}
	n, err := strconv.Atoi(found[1])
	if err != nil {
		t.Error(err)
	}
	return n
}

// fail2banMatches returns the number of lines that a fail2ban filter matches, and verifies that none names the
// forged address.
func fail2banMatches(t *testing.T, log, filter string) int {
	t.Helper()
	program := testenv.RequireProgram(t, "fail2ban", "fail2ban-regex", "--version")
	path := filepath.Join(t.TempDir(), "log")
	if err := os.WriteFile(path, []byte(log), 0o600); err != nil {
		t.Fatal(err)
	}
	out := runLogTool(t, "", program, "--print-all-matched", "-v", path, filter)
	if strings.Contains(out, "  192.0.2.1  ") {
		t.Errorf("filter %s bans an address that the client forged:\n%s", filter, out)
	}
	return extractNumber(t, out, `Failregex: (\d+) total`)
}

func checkCount(t *testing.T, desc string, got, want int) {
	t.Helper()
	if got != want {
		t.Errorf("%s = %d, want %d", desc, got, want)
	}
}

func TestPostfixToolsReadTheLog(t *testing.T) {
	t.Parallel()
	program := testenv.RequireProgram(t, "pflogsumm", "pflogsumm", "--help")
	log, s := runMixedTraffic(t, "postfix", 200)
	report := runLogTool(t, log, program)
	for desc, want := range map[string]int{
		`received`: s.accepted - s.reports, `delivered`: s.delivered, `deferred`: s.waited, `bounced`: s.failed,
		`rejected`: s.strangers + s.unknown,
	} {
		checkCount(t, "pflogsumm's "+desc, extractNumber(t, report, `(\d+) +`+desc), want)
	}
	checkCount(t, "pflogsumm's deferrals", extractNumber(t, report, `\((\d+) +deferrals`), s.deferred)
	checkCount(t, "fail2ban's postfix", fail2banMatches(t, log, "postfix"), s.strangers+s.unknown)
	checkCount(t, "fail2ban's postfix-sasl", fail2banMatches(t, log, "postfix[mode=auth]"), s.guessing)
	if t.Failed() {
		t.Logf("%+v\n%s\n%s", s, report, sampleLog(log))
	}
}

func TestEximToolsReadTheLog(t *testing.T) {
	t.Parallel()
	stats, grep := testenv.RequireProgram(t, "exim4-base", "eximstats"), testenv.RequireProgram(t, "exim4-base", "exigrep", "--version")
	log, s := runMixedTraffic(t, "exim", 200)
	lines := strings.SplitAfter(log, "\n") // a message's lines may come from several nodes after a leadership change
	place := func(line string) string {    // within one second, sort a message's arrival first and its completion last
		second := line[:min(len(line), len(time.DateTime))]
		switch {
		case strings.Contains(line, " <= "):
			return second + " 0"
		case strings.HasSuffix(line, " Completed\n"):
			return second + " 2"
		}
		return second + " 1"
	}
	slices.SortStableFunc(lines, func(a, b string) int { return strings.Compare(place(a), place(b)) })
	log = strings.Join(lines, "")
	report := runLogTool(t, log, stats, "-txt")
	checkCount(t, "eximstats' received", extractNumber(t, report, `Received +\S+ +(\d+)`), s.accepted)
	checkCount(t, "eximstats' delayed", extractNumber(t, report, `Received +\S+ +\d+ +\d+ +(\d+) `), s.waited)
	checkCount(t, "eximstats' failed", extractNumber(t, report, `Received +\S+ +\d+ +\d+ +\d+ +[0-9.]+% +(\d+) `), s.hurt)
	checkCount(t, "eximstats' delivered", extractNumber(t, report, `Delivered +\S+ +\d+ +(\d+)`), s.delivered)
	checkCount(t, "eximstats' rejects", extractNumber(t, report, `Rejects +(\d+)`), s.strangers+s.unknown)
	checkCount(t, "fail2ban's exim", fail2banMatches(t, log, "exim"), s.strangers+s.unknown+s.guessing)
	all := runLogTool(t, log, grep, "<= ")
	whole := map[string]bool{} // a DSN is also listed with the message that it refers to
	for _, m := range regexp.MustCompile(`(\S+) Completed\n`).FindAllStringSubmatch(all, -1) {
		whole[m[1]] = true
	}
	checkCount(t, "messages that exigrep finds whole", len(whole), s.accepted)
	if t.Failed() {
		t.Logf("%+v\n%s\n%s", s, report, sampleLog(log))
	}
}

// sampleLog returns up to two log lines of each kind.
func sampleLog(log string) string {
	var b strings.Builder
	lines := bufio.NewScanner(strings.NewReader(log))
	kinds := map[string]int{}
	for lines.Scan() {
		kind := regexp.MustCompile(`[0-9A-Fa-f]{5,}|\d+`).ReplaceAllString(lines.Text(), "")
		if kind = kind[:min(len(kind), 60)]; kinds[kind] < 2 {
			fmt.Fprintln(&b, lines.Text())
		}
		kinds[kind]++
	}
	return b.String()
}
