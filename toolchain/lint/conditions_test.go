package lint

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"quorumta/config"
	"quorumta/mail"
	"quorumta/policy"
)

// loadConditioncheck returns a configuration with the given sections.
func loadConditioncheck(t *testing.T, sections string) *config.File {
	t.Helper()
	dir := t.TempDir()
	path := filepath.Join(dir, "quorumta.yaml")
	text := fmt.Sprintf(`node: a
hostname: relay.corp.example
postmaster: postmaster@corp.example
cluster: {listen: "127.0.0.1:7900", members: {a: "127.0.0.1:7900"}, tls: {ca: pem, cert: pem, key: pem}}
data: %s
nets: {trusted: [10.0.0.0/8], printers: [10.1.0.0/16], partners: [192.0.2.0/24]}
listeners: [{name: mx, address: "127.0.0.1:2525"}, {name: submission, address: "127.0.0.1:2587"}]
retry: [{name: default, steps: [F 4d 1h]}]
%s
`, dir, sections)
	if !strings.Contains(sections, "routers:") {
		text += "routers: [{name: internet, mx: {}}]\n"
	}
	if err := errors.Join(os.WriteFile(path, []byte(text), 0o600), os.WriteFile(filepath.Join(dir, "pem"), nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	f, err := config.Load(path, "")
	if err != nil {
		t.Fatalf("%v\n%s", err, text)
	}
	return f
}

// messages returns the findings about f, one per line.
func messages(f *config.File, o ConditionOptions) string {
	var lines []string
	for _, x := range CheckConditions(f, f.Env().NewAnalyzer(), o) {
		lines = append(lines, map[bool]string{true: "defect ", false: "warning "}[x.IsDefect]+x.Path+": "+x.Message)
	}
	return strings.Join(lines, "\n")
}

// withCondition returns a configuration whose content rule has the condition.
func withCondition(t *testing.T, condition string) *config.File {
	return loadConditioncheck(t, `policy:
  rcpt: [{name: mark, set: {team: sales, who: "${sender.local}"}}]
  content: [{name: tested, do: reject, if: `+strconv.Quote(condition)+`}]`)
}

// matchesSample evaluates a condition for the mail that all mistaken conditions describe.
func matchesSample(t *testing.T, f *config.File, condition string) bool {
	t.Helper()
	const subject = "=?utf-8?q?Rechnung_f=C3=BCr_Sie?= is due"
	content := policy.ContentOf(func() (io.Reader, error) {
		return strings.NewReader("Subject: " + subject + "\r\nContent-Type: image/png; name=Setup.tar.EXE\r\n\r\nx\r\n"), nil
	})
	content.DKIM = func() ([]string, error) { return []string{"mail.spam.example"}, nil }
	content.SPF = func() (string, error) { return "softfail", nil }
	c, err := f.Env().Condition(condition, policy.ContentStageGroups()...)
	if err != nil {
		t.Fatalf("%s: %v", condition, err)
	}
	matched, err := c.Eval(&policy.Input{
		ClientIP: netip.MustParseAddr("10.1.2.3"), Helo: "pc1.corp.example", Listener: "mx", Login: "svc-erp",
		Sender: mail.Address{Local: "noreply", Domain: "spam.example"}, Rcpt: mail.Address{Local: "ann", Domain: "fx.xn--mller-kva.example"},
		Content: content, Vars: mail.Vars{}.With("team", "sales"),
		Header: func() (map[string]string, error) {
			return map[string]string{"subject": subject, "x-spam-flag": "yes"}, nil
		},
	})
	if err != nil {
		t.Fatalf("%s: %v", condition, err)
	}
	return matched
}

// Each condition misses the mail that it describes. Its warning gives one that matches, and that has no warning.
func TestSuggestedSpellingWorks(t *testing.T) {
	for _, x := range []struct{ condition, around string }{
		{condition: `rcpt.domain in ["other.example", "*.müller.example"]`},
		{condition: `rcpt.domain == ".müller.example"`},
		{condition: `"fx.*.example" == rcpt.domain`},
		{condition: `rcpt.domain.endsWith("*.example")`},
		{condition: `rcpt.domain.endsWith(".müller.example")`},
		{condition: `[".müller.example"].exists(d, rcpt.endsWith(d))`},
		{condition: `"*.example" in [sender.domain]`},
		{condition: `sender in ["*@spam.example"]`},
		{condition: `sender == "@spam.example"`},
		{condition: `sender == "spam.example"`},
		{condition: `sender.address == "noreply@*"`},
		{condition: `sender == "no*@*.example"`},
		{condition: `sender.startsWith("NoReply*")`},
		{condition: `sender.endsWith("@Spam.example")`},
		{condition: `sender.domain.endsWith("@spam.example")`},
		{condition: `sender.domain.endsWith("Spam.example")`},
		{condition: `sender.domain == "noreply@spam.example"`},
		{condition: `sender.local == "noreply@spam.example"`},
		{condition: `sender.domain in ["other.example, spam.example"]`},
		{condition: "sender.domain == \"“spam.example”\""},
		{condition: `sender == "No Reply <noreply@spam.example>"`},
		{condition: `sender.domain == "spam.example" && client.login != "" && sender.domain == "other.example"`},
		{condition: `sender.domain.matches("@spam[.]example$")`},
		{condition: `sender.domain.matches(r"^Spam\.")`},
		{condition: `sender.matches(r"spam\\.example")`},
		{condition: `sender.matches("/^noreply@/i")`},
		{condition: `client.login in ["svc-*"]`},
		{condition: `client.login.startsWith("SVC-")`},
		{condition: `client.helo == "*.corp.example"`},
		{condition: `sender.local.upperAscii() == "noreply"`},
		{condition: `client.listener == "MX"`},
		{condition: `string(client.ip) == "10.0.0.0/8"`},
		{condition: `string(client.ip) in ["10.1.*"]`},
		{condition: `"Mail.spam.example" in dkim.domains`},
		{condition: `"*.spam.example" in dkim.domains`},
		{condition: `spf.result == "SoftFail"`},
		{condition: `vars.team == "Sales"`},
		{condition: `vars.taem == "sales"`, around: `%s == "sales"`},
		{condition: `has(vars.Team)`, around: `has(%s)`},
		{condition: `"taem" in vars`, around: `has(%s)`},
		{condition: `"X-Spam-*" in header`},
		{condition: `message.subject.matches("\bRechnung\b")`, around: `message.subject.matches(%s)`},
		{condition: `parts.exists(p, p.extension in [".exe"])`, around: `parts.exists(p, %s)`},
		{condition: `parts.exists(p, p.extension == "EXE")`, around: `parts.exists(p, %s)`},
		{condition: `parts.exists(p, p.extension == "tar.exe")`, around: `parts.exists(p, %s)`},
		{condition: `parts.exists(p, p.extension.matches(r"\.(exe|js)$"))`, around: `parts.exists(p, %s)`},
		{condition: `parts.exists(p, p.name == "*.exe")`, around: `parts.exists(p, %s)`},
		{condition: `parts.exists(p, p.type == "image/*")`, around: `parts.exists(p, %s)`},
	} {
		f := withCondition(t, x.condition)
		warning := messages(f, ConditionOptions{})
		_, spelling, found := strings.Cut(warning, "; write ")
		if !found || strings.Contains(warning, "\n") || matchesSample(t, f, x.condition) {
			t.Errorf("%s: want no match and one warning with a spelling, got %q", x.condition, warning)
			continue
		}
		fixed := fmt.Sprintf(cmp.Or(x.around, "%s"), spelling)
		if again := messages(withCondition(t, fixed), ConditionOptions{}); again != "" || !matchesSample(t, f, fixed) {
			t.Errorf("%s: the spelling %s does not match, or has the warning %q", x.condition, fixed, again)
		}
	}
}

func TestWorkingConditionsGetNoWarning(t *testing.T) {
	for _, condition := range []string{
		`sender == "<>" || sender in ["", "postmaster"] || rcpt == "<Ann@Corp.Example>"`,
		`rcpt.domain in ["Müller.Example.", "@corp.example", "[192.0.2.1]"]`,
		`rcpt.domain.endsWith(".müller.example") || rcpt.domain.endsWith(".xn--mller-kva.example")`,
		`rcpt.local.contains("@") || rcpt.local.contains("*") || rcpt.local == "a*b" || rcpt.local.startsWith("VIP")`,
		`sender.startsWith("SRS0=") || sender.contains("jürgen") || sender.endsWith("Ann@corp.example")`,
		`client.helo == "PC1.corp.example" || client.helo.contains(".") || client.helo.startsWith("[")`,
		`client.helo.matches("(?i)^pc") || client.helo.matches(r"^[0-9.]+$") || client.helo.matches("[^A-Za-z0-9.-]")`,
		`client.helo.endsWith(".Corp.example") || client.helo.matches("^[a-z]+[0-9]") || client.helo.lowerAscii().startsWith("PC")`,
		`client.certificate == "*.corp.example"`,
		`client.login == "bob" && client.login == "bob@corp.example"`,
		`client.listener in ["mx", "submission", "api", ""]`,
		`sender.domain == "a.example" && rcpt.domain == "b.example" && sender.domain == "A.example"`,
		`vars.team == "sales" && vars.who == "anyone" && vars.team != "" && vars.access_filter == "x"`,
		`[{"a": "b"}].exists(vars, vars.a == "b") || ["*.x"].exists(sender, sender == "*.x")`,
		`header["Subject"] == "*SPAM*" || header["Subject"].matches(r"\bRe\b") || header["Subject"].matches("[\x00-\x08]")`,
		`header["Subject"].matches("[^\\x00-\\x7f]") || message.subject.contains("für") || header["Subject"].contains("für")`,
		`parts.exists(p, p.extension in ["exe", "EXE", ".exe", ""] || p.extension.matches("^(js|JS)$") || p.name.endsWith(".Exe"))`,
		`parts.exists(p, p.type.matches("/x-") || p.name.matches("/bin/"))`,
		`rcpt.domain.matches("(?i)Corp") || rcpt.domain.matches("^[A-Za-z]+$") || rcpt.domain.matches("m(ü|ue)ller")`,
	} {
		if got := messages(withCondition(t, condition), ConditionOptions{ImplicitListeners: []string{"api"}}); got != "" {
			t.Errorf("%s: %s", condition, got)
		}
	}
}

// checkWarnings verifies that each configuration has one warning with the wanted text, or none if that is "".
func checkWarnings(t *testing.T, o ConditionOptions, wanted map[string]string) {
	t.Helper()
	for sections, want := range wanted {
		if got := messages(loadConditioncheck(t, sections), o); !strings.Contains(got, want) || (want == "") != (got == "") || strings.Contains(got, "\n") {
			t.Errorf("%s\ngot  %q\nwant %q", sections, got, want)
		}
	}
}

func TestAllSectionsAreChecked(t *testing.T) {
	const wild = `'sender.domain == "*.example"'`
	checkWarnings(t, ConditionOptions{}, map[string]string{
		`routers: [{name: r, if: ` + wild + `, mx: {}}]`:                                                                   "routers[0].if: ",
		`routers: [{name: r, hosts: ['${vars.hop}']}]`:                                                                     "routers[0].hosts[0][0]: no rule sets vars.hop",
		`rates: [{name: r, if: ` + wild + `, per: sender, messages: 1/1h}]`:                                                "rates[0].if: ",
		`rewrites: [{name: r, if: 'address == "@old.example"', to: '"a@b.example"'}]`:                                      `write address.domain == "old.example"`,
		`sites: [{name: s, if: 'router == "Internet"', connections: 1}]`:                                                   `write router == "internet"`,
		`dsn: {warn_if: '!("X-Team" in header)'}`:                                                                          `write "x-team"`,
		`dsn: {warn_if: 'report == "bounce"'}`:                                                                             `use one of ["delay" "failure" "success"]`,
		`keep: {subjects: 'header["X-Kind:"] == ""'}`:                                                                      `write only the name, as in "X-Kind"`,
		`keep: {subjects: 'sender.domain != "a.example" || sender.domain != "b.example"'}`:                                 `write !(sender.domain in ["a.example", "b.example"])`,
		`policy: {rcpt: [{name: r, headers_add: ["X-Team: ${vars.team}"]}]}`:                                               "add a policy rule with set: {team: VALUE}",
		`policy: {connect: [{name: r, if: 'client.helo == "x"', do: reject}]}`:                                             "move the rule to policy.rcpt",
		`policy: {connect: [{name: r, if: 'client.login == ""', do: reject}]}`:                                             `client.login is always ""`,
		`policy: {rcpt: [{name: r, if: 'rcpt.suffix == "+x"', do: hold}]}`:                                                 "only a router removes it",
		`policy: {rcpt: [{name: r, if: 'has(vars.a)', do: hold}, {name: s, set: {a: b}}]}`:                                 "rule s in policy.rcpt sets it later",
		`policy: {connect: [{name: s, set: {a: b}}], rcpt: [{name: r, if: 'has(vars.a)', do: hold}]}`:                      "",
		"keep: {subjects: 'false'}\n" + `policy: {content: [{name: r, set: {s: '${"<" + message.subject}'}}]}`:             "keep.subjects keeps private",
		"keep: {subjects: 'false'}\n" + `policy: {content: [{name: r, set: {s: '${message.subject == "" ? "a" : "b"}'}}]}`: "",
	})
}

func TestListenersOfOtherNodes(t *testing.T) {
	rule := func(name string) string {
		return `policy: {rcpt: [{name: r, if: 'client.listener == "` + name + `"', do: accept}]}`
	}
	checkWarnings(t, ConditionOptions{}, map[string]string{rule("dmz"): `use one of ["mx" "submission"]`})
	checkWarnings(t, ConditionOptions{HasPeers: true}, map[string]string{
		rule("dmz"): "", rule("mx2"): "", rule("submission2"): "", rule("MX"): `== "mx"`, rule("submision"): `== "submission"`,
		rule("dmz") + "\nshared: [listeners]": "no listener has that name",
	})
}

func TestListEntries(t *testing.T) {
	list := func(entry, condition string) string {
		return fmt.Sprintf("lists: {x: [%q]}\npolicy: {content: [{name: r, if: '%s', do: reject}]}", entry, condition)
	}
	const address, domain, both = "sender in lists.x", "sender.domain in lists.x", "sender in lists.x || sender.domain in lists.x"
	checkWarnings(t, ConditionOptions{}, map[string]string{
		list("*@spam.example", address):                              `also test sender.domain == "spam.example"`,
		list("*@spam.example", domain):                               `write "spam.example"`,
		list("*@spam.example", both):                                 "the only wildcard",
		list("@spam.example", address):                               `also test sender.domain == "spam.example"`,
		list("spam.example", address):                                "test the list against sender.domain too",
		list("noreply@*", address):                                   `also test sender.local == "noreply"`,
		list("noreply@", address):                                    `also test sender.local == "noreply"`,
		list("mail*.spam.example", domain):                           `also test sender.domain.matches(r"^mail.*\.spam\.example$")`,
		list("a@spam.example", domain):                               "test it against sender too",
		list(".exe", "parts.exists(p, p.extension in lists.x)"):      `write "exe"`,
		list("a.example, b.example", domain):                         `defect lists.x[0]: lists.x: "a.example, b.example" can never match`,
		list("two words", `header["Subject"] in lists.x`):            "warning lists.x[0]",
		list("bücher.example\u00a0", domain):                         "",
		list("@spam.example", domain):                                "",
		list("@spam.example", both):                                  "",
		list("a@spam.example", both):                                 "",
		list("*.spam.example", address):                              "",
		list(".spam.example", address):                               "",
		list("<>", address):                                          "",
		list("postmaster", address):                                  "",
		list("*SPAM*", `header["Subject"] in lists.x`):               "",
		list("spam.example", address+` || sender.trim() in lists.x`): "",
		list("spam.example", address) + "\nrouters: [{name: r, mx: {mx_domains: [x]}}]": "",
	})
}

func TestRuleOrder(t *testing.T) {
	const (
		trusted = `{name: trusted, if: client.ip in nets.trusted, do: accept}`
		users   = `{name: users, if: 'client.ip in nets.trusted || client.login != ""', do: accept}`
		inbound = `{name: inbound, if: rcpt.domain in lists.ours, do: accept}`
		shadow  = "rule late never applies, because rule "
	)
	rules := func(first, late string) string {
		return "lists: {ours: [corp.example]}\npolicy: {rcpt: [" + first + ", {name: late, " + late + "}]}"
	}
	checkWarnings(t, ConditionOptions{}, map[string]string{
		rules(trusted, `if: client.ip in nets.printers && message.size > 5, do: reject`):  shadow + "trusted already accepts",
		rules(trusted, `if: 'client.ip == ip("10.2.3.4")', do: hold`):                     shadow,
		rules(trusted, `if: 'cidr("10.9.0.0/16").containsIP(client.ip)', application: x`): shadow,
		rules(users, `if: 'client.login in ["eve", "bob"]', do: reject`):                  shadow,
		rules(inbound, `if: 'rcpt == "Old@corp.example"', do: discard`):                   shadow,
		rules(`{name: rest, do: reject}`, `if: client.tls, do: accept`):                   shadow + "rest already rejects",
		rules(`{name: rest, do: reject}`, `do: accept`):                                   `a narrower "if"`,
		rules(trusted, `if: 'sender == "a@spam.example"', do: reject`):                    "never applies to clients that may send mail",
		rules(users, `if: '!(sender.domain in lists.ours)', do: reject`):                  "move it above rule users",

		rules(`{name: rest, do: defer}`, `do: reject`):                                                                      "",
		rules(trusted, `do: reject`):                                                                                        "",
		rules(trusted, `if: client.ip in nets.partners, do: reject`):                                                        "",
		rules(trusted, `if: client.ip in nets.printers || client.tls, do: reject`):                                          "",
		rules(trusted, `if: client.ip in nets.printers, do: accept`):                                                        "",
		rules(trusted, `if: '!(rcpt.domain in lists.ours)', do: reject`):                                                    "",
		rules(users, `if: 'client.login == ""', do: reject`):                                                                "",
		rules(trusted, `if: 'sender == "a@spam.example"', do: reject}, {name: rest, verdict: '"OK"'`):                       "",
		rules(`{name: rest, do: reject}`, `if: 'false', do: accept`):                                                        "",
		rules(`{name: a, do: accept, dry_run: true}`, `do: reject`):                                                         "",
		rules(`{name: a, do: accept, final: false}`, `do: reject`):                                                          "",
		rules(`{name: a, if: client.tls, do: hold}`, `if: client.tls, do: accept`):                                          "",
		rules(`{name: a, if: rcpt.verified, do: accept, on_error: skip}`, `if: rcpt.verified, do: hold`):                    "",
		rules(`{name: a, if: has(vars.x), set: {x: y}, do: accept}, {name: b, set: {x: y}}`, `if: has(vars.x), do: reject`): "",
	})
}

func TestProtectionBelowInboundRule(t *testing.T) {
	const (
		trusted = `{name: trusted, if: client.ip in nets.trusted, do: accept}`
		inbound = `{name: in, if: 'rcpt.domain == "corp.example"', do: accept}`
		block   = `{name: late, if: client.ip in nets.partners, do: reject}`
		grey    = `{name: late, if: 'client.login == ""', greylist: 5m}`
		hold    = `{name: late, if: 'sender.domain == "spam.example"', do: hold}`
		late    = "policy.rcpt[2]: rule late never applies to clients that may send mail, because rule "
	)
	rules := func(list ...string) string { return "policy: {rcpt: [" + strings.Join(list, ", ") + "]}" }
	rejecting := func(condition string) string {
		return rules(trusted, inbound, `{name: late, if: '`+condition+`', do: reject, reply: "550 5.7.1 No"}`)
	}
	checkWarnings(t, ConditionOptions{}, map[string]string{
		rules(trusted, inbound, block):             "defect " + late + "in ",
		rules(trusted, inbound, grey):              "defect " + late + "in ",
		rules(trusted, inbound, hold):              "defect " + late + "trusted ",
		rejecting(`client.helo == "spam.example"`): "defect " + late + "in ",
		rejecting(`client.ip in nets.partners`):    "warning " + late + "in ",

		rules(trusted, block, inbound):            "",
		rules(trusted, grey, inbound):             "",
		rules(hold, trusted, inbound):             "",
		rules(trusted, hold, inbound):             "",
		rejecting(`!(client.ip in nets.trusted)`): "",
		rejecting(`client.login == ""`):           "",
		rejecting(`client.name == ""`):            "",
		rules(`{name: in, if: 'client.ip in nets.partners && rcpt.domain == "corp.example"', do: accept}`, block): "",
	})
}

func TestConditioncheckOnlyHarmfulFindingsAreDefects(t *testing.T) {
	const (
		wild    = `if: 'sender.domain == "*.example"'`
		trusted = `{name: trusted, if: client.ip in nets.trusted, do: accept}`
		inbound = `{name: in, if: 'rcpt.domain == "corp.example"', do: accept}`
		spammer = `{name: late, if: 'sender == "a@spam.example"', do: reject}`
	)
	rules := func(list string) string { return "policy: {rcpt: [" + list + "]}" }
	checkWarnings(t, ConditionOptions{}, map[string]string{
		rules(`{name: r, do: reject, ` + wild + `}`):                                                                                              "defect",
		rules(`{name: r, do: reject, dry_run: true, ` + wild + `}`):                                                                               "warning",
		rules(`{name: r, do: reject, if: 'false && sender == "*@a.example"'}`):                                                                    "warning",
		rules(`{name: r, do: accept, ` + wild + `}`):                                                                                              "warning",
		rules(`{name: r, do: accept, ` + wild + `}, {name: rest, do: discard}`):                                                                   "defect",
		rules(`{name: r, do: accept, if: 'sender.domain != "*.example"'}`):                                                                        "defect",
		rules(`{name: r, do: reject, if: 'client.listener == "dmz"'}`):                                                                            "warning",
		rules(`{name: r, do: reject, if: 'client.listener == "submision"'}`):                                                                      "defect",
		rules(`{name: r, do: reject, headers_add: ["X-Why: ${vars.reason}"]}`):                                                                    "warning",
		`routers: [{name: r, mx: {}, tls: require, ` + wild + `}]`:                                                                                "defect",
		`priorities: [{name: p, ` + wild + `}]`:                                                                                                   "warning",
		rules(trusted + `, ` + spammer):                                                                                                           "defect",
		rules(trusted + `, ` + inbound + `, ` + spammer):                                                                                          "defect",
		rules(inbound + `, {name: late, if: '!(sender.domain == "a.example")', do: defer}`):                                                       "",
		rules(trusted + `, {name: late, if: 'false && sender == "a@b.example"', do: reject}`):                                                     "",
		rules(`{name: all, do: accept}, {name: rest, do: reject}`):                                                                                "warning",
		rules(`{name: all, do: reject}, {name: late, if: client.tls, do: hold}`):                                                                  "warning",
		rules(`{name: all, do: discard}, {name: late, if: client.tls, do: accept}`):                                                               "defect",
		rules(`{name: a, if: 'sender.domain == "bolivars.example"', do: accept}, {name: b, if: 'sender.domain == "bolivars.example"', do: hold}`): "defect",
		rules(`{name: a, if: 'rcpt.domain.endsWith(".example")', do: accept}, {name: b, if: 'rcpt.domain == "a.example"', do: hold}`):             "defect",
	})
}

func TestLateRulesWithAndWithoutAReply(t *testing.T) {
	const (
		trusted = `{name: trusted, if: client.ip in nets.trusted, do: accept}`
		inbound = `{name: in, if: 'rcpt.domain == "corp.example"', do: accept}`
		listed  = `if: 'dnsbl("bl.example", client.ip) != ""', do: reject`
		ours    = `if: 'sender.domain == "corp.example"', do: reject`
	)
	rules := func(above, late string) string { return "policy: {rcpt: [" + above + ", {name: late, " + late + "}]}" }
	checkWarnings(t, ConditionOptions{}, map[string]string{
		rules(trusted, `if: '!client.tls', do: reject`):                                             "defect",
		rules(inbound, listed):                                                                      "defect",
		rules(inbound, `if: 'dnsbl("bl.example", sender.domain) != ""', do: reject`):                "defect",
		rules(`{name: unknown, verdict: rcpt.refusal}, `+inbound, listed):                           "defect",
		rules(trusted, ours):                                                                        "defect",
		rules(trusted, ours+`, reply: "550 5.7.1 Use the VPN"`):                                     "warning",
		rules(trusted, `if: '!client.tls', do: reject, reply: "530 5.7.0 Use STARTTLS"`):            "warning",
		rules(trusted, ours+`, reply: "530 5.7.0 Log in"`):                                          "",
		rules(`{name: own, if: message.application in applications, do: accept}`, ours):             "defect",
		rules(inbound+`, {name: relay, if: 'rcpt.domain != "b.example"', do: reject}`, listed):      "",
		rules(trusted, listed):                                                                      "",
		rules(inbound, `if: 'dnsbl("wl.example", client.ip) == ""', do: reject`):                    "",
		rules(trusted, `if: '!client.tls && !(client.ip in nets.trusted)', do: reject`):             "",
		rules(`{name: users, if: client.login != "", do: accept}`, `if: '!client.tls', do: reject`): "",
	})
}
