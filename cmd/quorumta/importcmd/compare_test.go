package importcmd

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"quorumta/cmd/quorumta/cli"
	"quorumta/migrate"
)

// postfixLog has some mail that the new configuration handles in the same way, and some that it does not.
const postfixLog = `Dec 21 10:00:01 hub postfix/smtpd[11]: 4XyZ12abc: client=mx.a.test[203.0.113.9]
Dec 21 10:00:01 hub postfix/qmgr[12]: 4XyZ12abc: from=<joe@a.test>, size=900, nrcpt=2 (queue active)
Dec 21 10:00:02 hub postfix/smtp[13]: 4XyZ12abc: to=<ann@ours.test>, orig_to=<info@ours.test>, relay=10.0.0.5[10.0.0.5]:25, delay=1, dsn=2.0.0, status=sent (250 ok)
Dec 21 10:00:02 hub postfix/smtp[13]: 4XyZ12abc: to=<ben@ours.test>, relay=10.0.0.6[10.0.0.6]:25, delay=1, dsn=2.0.0, status=sent (250 ok)
Dec 21 10:00:02 hub postfix/qmgr[12]: 4XyZ12abc: removed
Dec 21 10:00:03 hub postfix/smtpd[11]: 4XyZ13abc: client=unknown[10.0.0.7]
Dec 21 10:00:03 hub postfix/qmgr[12]: 4XyZ13abc: from=<cat@ours.test>, size=900, nrcpt=1 (queue active)
Dec 21 10:00:04 hub postfix/smtp[13]: 4XyZ13abc: to=<x@far.test>, relay=10.0.0.9[10.0.0.9]:25, delay=1, dsn=2.0.0, status=sent (250 ok)
Dec 21 10:00:05 hub postfix/smtpd[11]: NOQUEUE: reject: RCPT from unknown[203.0.113.7]: 554 5.7.1 <x@far.test>: Relay access denied; from=<a@b.test> to=<x@far.test> proto=ESMTP helo=<pc>
Dec 21 10:00:06 hub postfix/smtpd[11]: NOQUEUE: reject: RCPT from unknown[203.0.113.7]: 554 5.7.1 <ann@ours.test>: no; from=<a@b.test> to=<ann@ours.test> proto=ESMTP helo=<pc>
Dec 21 10:00:06 hub postfix/smtpd[11]: NOQUEUE: reject: RCPT from unknown[203.0.113.7]: 554 5.7.1 <ann@ours.test>: no; from=<a@b.test> to=<ann@ours.test> proto=ESMTP helo=<pc>
`

const newConfig = `node: n1
hostname: hub.test
postmaster: postmaster@hub.test
data: data
cluster: {members: {n1: "127.0.0.1:7900"}, tls: {ca: ca.pem, cert: n1.pem, key: n1.key}}
listeners: [{name: smtp, address: ":25"}]
dns: {servers: ["127.0.0.1:9"]}
policy:
  rcpt:
    - {name: ours, if: rcpt.domain == "ours.test", do: accept}
    - {name: relay, do: reject, reply: 554 5.7.1 Relay access denied}
routers:
  - {name: aliases, if: rcpt.address == "info@ours.test", redirect: {data: '"ann@ours.test"'}}
  - {name: inside, hosts: [10.0.0.5]}
`

// Equal results are counted, and each difference is reported with a log line and the deciding rule.
func TestCompare(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{"new.yaml": newConfig, "mail.log": postfixLog, "ca.pem": "", "n1.pem": "", "n1.key": ""} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	run := func(asJSON bool) string {
		t.Helper()
		var out bytes.Buffer
		c := compareCmd{Config: filepath.Join(dir, "new.yaml"), Logs: []string{filepath.Join(dir, "mail.log")}, JSON: asJSON}
		if err := c.Run(context.Background(), cli.Streams{Out: &out, Err: &out}); !errors.Is(err, exitDiffers) {
			t.Fatalf("Run() = %v, want exitDiffers: %s", err, out.String())
		}
		return out.String()
	}
	var got comparison
	if err := json.Unmarshal([]byte(run(true)), &got); err != nil {
		t.Fatal(err)
	}
	if got.Recipients != 6 || got.Same != 2 || len(got.Groups) != 3 {
		t.Errorf("comparison = %+v, want 6 recipients, 2 the same and 3 groups", got)
	}
	text := run(false)
	for _, want := range []string{
		"of 6 recipients, 2 would get the same result\n",
		"2: refused with 554 5.7.1 no by the old relay, accepted now (rule ours)\n",
		"1: sent to 10.0.0.6 by the old relay, sent to 10.0.0.5 now (router inside)\n",
		"1: accepted by the old relay, refused with 554 5.7.1 Relay access denied now (rule relay)\n",
		"postfix/smtp[13]: 4XyZ13abc: to=<x@far.test>",
		"were not compared",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("%q is missing in\n%s", want, text)
		}
	}
}

// A result that is unknown because DNS failed is neither a difference nor a success.
func TestCompareWithoutDNS(t *testing.T) {
	for name, change := range map[string][2]string{
		"router": {"hosts: [10.0.0.5]", "mx: {}"},
		"rule":   {`if: rcpt.domain == "ours.test"`, "if: dns.takes_mail(sender.domain)"},
	} {
		dir := t.TempDir()
		first, _, _ := strings.Cut(postfixLog, "Dec 21 10:00:03")
		for name, text := range map[string]string{
			"new.yaml": strings.Replace(newConfig, change[0], change[1], 1), "mail.log": first, "ca.pem": "", "n1.pem": "", "n1.key": "",
		} {
			if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		var out bytes.Buffer
		c := compareCmd{Config: filepath.Join(dir, "new.yaml"), Logs: []string{filepath.Join(dir, "mail.log")}}
		err := c.Run(t.Context(), cli.Streams{Out: &out, Err: &out})
		if text := out.String(); !errors.Is(err, exitDiffers) ||
			!strings.Contains(text, "2 could not be compared") || strings.Contains(text, "by the old relay") {
			t.Errorf("%s: Run() = %v: %s; want exitDiffers, 2 not compared and no differences", name, err, text)
		}
	}
}

// Mail that a content filter hands back is evaluated on the listener that does not filter.
func TestCompareBehindContentFilter(t *testing.T) {
	log := ""
	for id, hop := range map[string][2]string{
		"4XyZ12abc": {"pc.a.test[10.0.0.7]", "127.0.0.1[127.0.0.1]:10024"}, "4XyZ13abc": {"localhost[127.0.0.1]", "10.0.0.5[10.0.0.5]:25"},
	} {
		for _, record := range []string{
			"smtpd[1]: ID: client=" + hop[0],
			"qmgr[2]: ID: from=<a@a.test>, size=9", "smtp[3]: ID: to=<x@far.test>, relay=" + hop[1] + ", status=sent (250 ok)", "qmgr[2]: ID: removed",
		} {
			log += "Dec 21 10:00:01 hub postfix/" + strings.Replace(record, "ID", id, 1) + "\n"
		}
	}
	dir := writeGenerated(t, generated{files: map[string]string{
		"main.cf":   "myhostname = hub.test\nmydestination =\nmynetworks = 127.0.0.0/8 10.0.0.0/8\nrelayhost = [10.0.0.5]\ncontent_filter = smtp:[127.0.0.1]:10024\n",
		"master.cf": "smtp inet n - n - - smtpd\n127.0.0.1:10025 inet n - n - - smtpd -o content_filter=\n",
		"mail.log":  log, "ca.pem": "", "n1.pem": "", "n1.key": "",
	}})
	var out bytes.Buffer
	s, path := cli.Streams{Out: &out, Err: &out}, filepath.Join(dir, "new.yaml")
	if err := (&postfixCmd{Main: filepath.Join(dir, "main.cf"), Master: filepath.Join(dir, "master.cf"), Out: path}).Run(s, passesCheck); err != nil {
		t.Fatal(err)
	}
	if err := (&compareCmd{Config: path, Logs: []string{filepath.Join(dir, "mail.log")}}).Run(t.Context(), s); err != nil ||
		!strings.Contains(out.String(), "of 2 recipients, 2 would") {
		t.Errorf("Run() = %v, want no differences:\n%s", err, &out)
	}
}

// A recipient that is skipped makes the comparison fail, even if all others match.
func TestCompareWithSkippedRecipients(t *testing.T) {
	lines := strings.SplitAfter(postfixLog, "\n")
	matching := strings.Join(lines[:3], "")
	for want, more := range map[string]string{
		"is invalid or has no domain": strings.Replace(lines[2], "info@ours.test", "root", 1),
		"before these logs begin":     lines[7],
	} {
		dir := writeGenerated(t, generated{
			files: map[string]string{"new.yaml": newConfig, "mail.log": matching + more, "ca.pem": "", "n1.pem": "", "n1.key": ""},
		})
		var out bytes.Buffer
		c := compareCmd{Config: filepath.Join(dir, "new.yaml"), Logs: []string{filepath.Join(dir, "mail.log")}}
		err := c.Run(t.Context(), cli.Streams{Out: &out, Err: &out})
		if text := out.String(); !errors.Is(err, exitDiffers) || !strings.Contains(text, want) || strings.Contains(text, "by the old relay") {
			t.Errorf("Run() = %v: %s; want exitDiffers, %q and no differences", err, text, want)
		}
	}
}

// The verdict names the files and deliveries that gave no result, and the checks whose answers were assumed.
func TestVerdictNamesWhatTheLogsLeaveOut(t *testing.T) {
	lines := strings.SplitAfter(postfixLog, "\n")
	dir := writeGenerated(t, generated{files: map[string]string{
		"new.yaml": strings.Replace(newConfig, `if: rcpt.domain == "ours.test"`, `if: spf.result != "fail"`, 1), "ca.pem": "", "n1.pem": "", "n1.key": "",
		"mail.log": strings.Join(lines[:3], "") + strings.Replace(lines[3], "status=sent", "status=deferred", 1), "other.log": "in an unknown format\n",
	}})
	var out bytes.Buffer
	c := compareCmd{Config: filepath.Join(dir, "new.yaml"), Logs: []string{filepath.Join(dir, "mail.log"), filepath.Join(dir, "other.log")}}
	err := c.Run(t.Context(), cli.Streams{Out: &out, Err: &out})
	_, verdict, _ := strings.Cut(out.String(), "Verdict:")
	for _, want := range []string{"SPF", "only as deferred", "other.log, in which"} {
		if err != nil || !strings.Contains(verdict, want) {
			t.Errorf("Run() = %v, want %q in the verdict:\n%s", err, want, &out)
		}
	}
}

// An error in the new configuration matches no result of the old server, and a deferral does not match a bounce.
func TestFailuresAreNotMatches(t *testing.T) {
	for old, now := range map[*migrate.LogRecipient]*routingResult{
		{Rejection: "450 4.2.0 greylisted"}: {reply: "451 4.3.0 no table", decidedBy: evaluationFailed},
		{Failed: true}:                      {reply: "451 4.3.5 placeholder"},
	} {
		if before, _ := describeDifference(old, now); before == "" {
			t.Errorf("%+v matches %+v", old, now)
		}
	}
	failed := probeResult{
		before: migrate.ProbeResult{Reply: "450 later"}, after: migrate.ProbeResult{Reply: "451 4.3.0 no table"},
		decidedBy: evaluationFailed, outcome: migrate.ProbeSame,
	}
	if got := summarizeProbes([]probeResult{failed}, ""); got.Same != 0 || len(got.NotCompared) != 1 || len(got.NotCovered) != 1 {
		t.Errorf("summary = %+v, want no match, and routes left out", got)
	}
	if got := summarizeProbes([]probeResult{{after: migrate.ProbeResult{Outbound: &migrate.OutboundMessage{}}, outcome: migrate.ProbeSame}},
		""); len(got.NotCovered) != 1 {
		t.Errorf("summary = %+v, want the unobserved headers left out", got)
	}
}

// A declared application relays without a rule, and only with its own senders.
func TestCompareRespectsApplications(t *testing.T) {
	lines := strings.SplitAfter(postfixLog, "\n")
	settings := strings.NewReplacer("    - {name: relay, do: reject, reply: 554 5.7.1 Relay access denied}\n", "", "10.0.0.5", "10.0.0.9").Replace(newConfig)
	for applications, want := range map[string]string{
		"": "refused with 550 5.7.1 Relaying denied now",
		"applications: [{name: erp, clients: [10.0.0.7]}]":                           "of 1 recipients, 1 would get the same result",
		"applications: [{name: erp, clients: [10.0.0.7], senders: [erp@ours.test]}]": "refused with 553 5.7.1 Application erp is not authorized",
	} {
		dir := writeGenerated(t, generated{files: map[string]string{
			"new.yaml": settings + applications, "mail.log": strings.Join(lines[5:8], ""), "ca.pem": "", "n1.pem": "", "n1.key": "",
		}})
		var out bytes.Buffer
		c := compareCmd{Config: filepath.Join(dir, "new.yaml"), Logs: []string{filepath.Join(dir, "mail.log")}}
		if err := c.Run(t.Context(), cli.Streams{Out: &out, Err: &out}); !strings.Contains(out.String(), want) {
			t.Errorf("%s: Run() = %v, want %q in\n%s", applications, err, want, &out)
		}
	}
}
