package testcmd

import (
	"bytes"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"quorumta/cmd/quorumta/cli"
	"quorumta/config/strict"
)

const file = `node: n1
hostname: relay1.example.com
postmaster: postmaster@corp.example
cluster: {members: {n1: 127.0.0.1:7900}, tls: {ca: ca.pem, cert: n1.pem, key: n1.key}}
routers: [{name: internet, mx: {}}]
dsn: {warn_after: [4h, 1d]}
retry:
  - {name: never, if: 'rcpt.domain == "gone.example"', steps: []}
  - {name: greylisted, errors: [rcpt_45x, mail_450], if: 'sender.domain == "corp.example"', steps: [F 1h 5m], warn_after: []}
  - {name: slow, errors: [timeout_connect_MX, lost_connection], steps: [F 2h 1h, G 2d 2h 2]}
`

// writeConfig writes a configuration and the files that it names to a new directory, and returns its path.
func writeConfig(t *testing.T, text string) string {
	t.Helper()
	dir := t.TempDir()
	for name, text := range map[string]string{"ca.pem": "x", "n1.pem": "x", "n1.key": "x", "quorumta.yaml": text} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return filepath.Join(dir, "quorumta.yaml")
}

// The output names the matching rule, and the attempts follow its steps.
func TestRetry(t *testing.T) {
	path := writeConfig(t, file)
	for name, test := range map[string]struct {
		c    retryCmd
		rule string
		want string // hours until each attempt, the final failure and each warning
	}{
		"final at once":      {retryCmd{Address: "a@gone.example", Error: "*"}, "never", "0 warn"},
		"greylisted":         {retryCmd{Address: "a@b.example", Sender: "x@corp.example", Error: "rcpt_451", Limit: 2}, "greylisted", "0.083 0.166 1 warn"},
		"of another sender":  {retryCmd{Address: "a@b.example", Error: "rcpt_451", Limit: 3}, "", "0.25 0.5 0.75 96 warn 4 24 44 64 84"},
		"another digit":      {retryCmd{Address: "a@b.example", Sender: "x@corp.example", Error: "mail_451", Limit: 1}, "", "0.25 96 warn 4 24 44 64 84"},
		"silent MX, growing": {retryCmd{Address: "b.example", Error: "timeout_connect_MX"}, "slow", "1 2 4 8 16 32 48 48 warn 4 24 44"},
	} {
		test.c.Config, test.c.JSON = path, true
		if test.c.Limit == 0 {
			test.c.Limit = 40
		}
		var out bytes.Buffer
		if err := test.c.Run(cli.Streams{Out: &out, Err: &out}); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		var got retryPlan
		if err := json.Unmarshal(out.Bytes(), &got); err != nil {
			t.Fatal(err)
		}
		var words []string
		hours := func(s int64) { words = append(words, strings.TrimSuffix(strings.TrimRight(formatHours(s), "0"), ".")) }
		for _, a := range got.Attempts {
			hours(a.AfterSeconds)
		}
		hours(got.FinalAfterSeconds)
		words = append(words, "warn")
		for _, s := range got.Warnings {
			hours(s)
		}
		if text := strings.Join(words, " "); text != test.want || got.Rule != test.rule {
			t.Errorf("%s: rule %q: %s, want %s", name, got.Rule, text, test.want)
		}
	}
}

// formatHours formats seconds as hours, truncated to three decimals.
func formatHours(seconds int64) string {
	whole, rest := seconds/3600, seconds%3600*1000/3600
	digits := []byte{'0' + byte(rest/100), '0' + byte(rest/10%10), '0' + byte(rest%10)}
	b, _ := json.Marshal(whole)
	return string(b) + "." + string(digits)
}

func TestRetryTextOutput(t *testing.T) {
	path := writeConfig(t, file)
	var out bytes.Buffer
	c := retryCmd{Address: "a@b.example", Error: "lost_connection", Config: path, Limit: 1}
	if err := c.Run(cli.Streams{Out: &out, Err: &out}); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		"never: passes, if: rcpt.domain == \"gone.example\" is false\ngreylisted: passes, errors: the rule applies only to rcpt_45x, mail_450\nslow: fits\nrule slow for lost_connection: F 2h 1h, G 2d 2h 2\n",
		"after 1h0m0s  F 2h 1h\n", "gets a delay warning at the first attempt after 4h0m0s\n", "bounces at the first failure after 48h0m0s\n",
	} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("no %q in\n%s", want, out.String())
		}
	}
	out.Reset()
	c = retryCmd{Address: "gone.example", Error: "*", Config: path}
	if err := c.Run(cli.Streams{Out: &out, Err: &out}); err != nil || out.String() != "never: fits\nrule never for *: \nthe first failure is final\n" {
		t.Errorf("Run() printed %q, %v; want rule never with a final first failure", out.String(), err)
	}
}

const retryLikeExims = `node: n1
hostname: relay1.example.com
postmaster: postmaster@corp.example
cluster: {members: {n1: 127.0.0.1:7900}, tls: {ca: ca.pem, cert: n1.pem, key: n1.key}}
routers: [{name: internet, mx: {}}]
retry:
  - {name: gone, if: 'rcpt.domain == "gone.example"', steps: []}
  - {name: ann, errors: [data_4xx], if: 'rcpt.address == "ann@corp.example"', steps: [F 1h 5m]}
  - {name: ours, errors: [rcpt_45x], if: 'sender.domain == "us.example"', steps: [F 2h 5m]}
  - {name: reports, errors: [rcpt_4xx], if: 'sender.address == ""', steps: [F 3h 5m]}
  - {name: below, errors: [timeout_connect_MX], if: 'rcpt.domain.endsWith(".slow.example")', steps: [F 2h 15m, G 16h 1h 1.5, F 4d 6h]}
  - {name: silent, errors: [timeout], steps: [F 4h 5m]}
  - {name: refused, errors: [refused_MX], steps: [F 5h 5m]}
  - {name: unread, errors: [quota_7d], steps: [F 6h 5m]}
  - {name: full, errors: [quota], steps: [F 7h 5m]}
  - {name: login, errors: [auth_failed], steps: [F 8h 5m]}
  - {name: tls, errors: [tls_required], steps: [F 9h 5m]}
  - {name: lost, errors: [lost_connection], steps: [F 10h 5m]}
  - {name: names, errors: [lookup], steps: [F 11h 5m]}
  - {name: corp, if: 'rcpt.domain == "corp.example"', steps: [F 12h 5m]}
`

// eximRetry is retryLikeExims in Exim's syntax.
const eximRetry = `
primary_hostname = relay1.example.com
spool_directory = %[1]s
log_file_path = %[1]s/%%slog
untrusted_set_sender = *
begin retry
gone.example      *
ann@corp.example  data_4xx                        F,1h,5m
*                 rcpt_45x  senders=*@us.example  F,2h,5m
*                 rcpt_4xx  senders=:             F,3h,5m
*.slow.example    timeout_connect_MX              F,2h,15m; G,16h,1h,1.5; F,4d,6h
*                 timeout                         F,4h,5m
*                 refused_MX                      F,5h,5m
*                 quota_7d                        F,6h,5m
*                 quota                           F,7h,5m
*                 auth_failed                     F,8h,5m
*                 tls_required                    F,9h,5m
*                 lost_connection                 F,10h,5m
*                 lookup                          F,11h,5m
corp.example      *                               F,12h,5m
`

// Given equivalent rules, we choose the same one as exim -brt. Each rule has distinct steps, which identify
// Exim's choice. Only Exim also matches rules against hosts; ours match the recipient.
func TestRetryRuleChoiceMatchesExim(t *testing.T) {
	exim := eximWith(t, eximRetry)
	path := writeConfig(t, retryLikeExims)
	for _, test := range []struct{ address, failed, sender, rule string }{
		{"a@gone.example", "refused_A", "x@us.example", "gone"},
		{"ann@corp.example", "data_451", "x@us.example", "ann"},
		{"bob@corp.example", "data_451", "x@us.example", "corp"},
		{"ann@corp.example", "mail_451", "x@us.example", "corp"},
		{"a@far.example", "rcpt_452", "x@us.example", "ours"},
		{"a@corp.example", "rcpt_461", "x@us.example", "corp"},
		{"a@corp.example", "rcpt_452", "x@them.example", "corp"},
		{"a@corp.example", "rcpt_461", "", "reports"},
		{"a@b.slow.example", "timeout_connect_MX", "x@us.example", "below"},
		{"a@b.slow.example", "timeout_connect_A", "x@us.example", "silent"},
		{"a@slow.example", "timeout_connect_MX", "x@us.example", "silent"},
		{"a@corp.example", "timeout_MX", "x@us.example", "silent"},
		{"a@corp.example", "refused_MX", "x@us.example", "refused"},
		{"a@corp.example", "refused_A", "x@us.example", "corp"},
		{"a@corp.example", "quota_8d", "x@us.example", "unread"},
		{"a@corp.example", "quota_6d", "x@us.example", "full"},
		{"a@corp.example", "auth_failed", "x@us.example", "login"},
		{"a@corp.example", "tls_required", "x@us.example", "tls"},
		{"a@corp.example", "lost_connection", "x@us.example", "lost"},
		{"a@corp.example", "lookup", "x@us.example", "names"},
		// If no rule matches, the default schedule applies. In Exim, the first failure is final.
		{"a@far.example", "refused_A", "x@us.example", ""},
	} {
		var out bytes.Buffer
		c := retryCmd{Address: test.address, Error: test.failed, Sender: test.sender, Config: path, Limit: 1, JSON: true}
		if err := c.Run(cli.Streams{Out: &out, Err: &out}); err != nil {
			t.Fatal(err)
		}
		var got retryPlan
		if err := json.Unmarshal(out.Bytes(), &got); err != nil {
			t.Fatal(err)
		}
		want := "No retry information found"
		if test.rule != "" {
			want = strings.ReplaceAll(strings.Join(got.Steps, ";"), " ", ",")
		}
		handling := exim("-f", "<"+test.sender+">", "-brt", test.address, test.failed)
		if rule, ok := strings.CutPrefix(handling, "Retry rule: "); ok {
			handling = strings.Join(strings.Fields(rule)[2:], "") // skip the pattern and the error
		}
		if handling = strings.TrimRight(handling, ";\n"); got.Rule != test.rule || handling != want {
			t.Errorf("%+v: got rule %q with steps %v, and Exim printed %s; want them to agree", test, got.Rule, got.Steps, handling)
		}
	}
}

func TestRetryRejectsInvalidInput(t *testing.T) {
	path := writeConfig(t, file)
	var usage cli.UsageError
	for _, c := range []retryCmd{
		{Address: "a@b.example", Error: "rcpt_552"},
		{Address: "a@b@", Error: "*"},
		{Address: "a@b.example", Error: "*", Sender: "nobody@"},
	} {
		c.Config = path
		if err := c.Run(cli.Streams{Out: &bytes.Buffer{}, Err: &bytes.Buffer{}}); !errors.As(err, &usage) {
			t.Errorf("Run(%+v) = %v, want a usage error", c, err)
		}
	}
	broken := writeConfig(t, strings.Replace(strings.Replace(file, "F 1h 5m", "F 1h", 1), "lost_connection", "lost_conection", 1))
	var errs strict.ConfigErrors
	c := retryCmd{Address: "a@b.example", Error: "*", Config: broken}
	err := c.Run(cli.Streams{Out: &bytes.Buffer{}, Err: &bytes.Buffer{}})
	if !errors.As(err, &errs) || len(errs) != 2 || errs[0].Line != 9 || errs[1].Line != 10 {
		t.Errorf("Run() with an invalid configuration = %v, want errors on lines 9 and 10", err)
	}
}
