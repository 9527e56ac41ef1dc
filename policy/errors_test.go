package policy

import (
	"strings"
	"testing"
)

// Errors in a condition use the administrator's terms, never the parser's.
func TestErrorsSuggestAFix(t *testing.T) {
	env, err := New(Names{Lists: map[string][]string{"ours": {"corp.example"}}, Lookups: []string{"access", "may-send"}})
	if err != nil {
		t.Fatal(err)
	}
	for expr, want := range map[string]string{
		`message.size > 400K`:                                "1:16: numbers cannot have a size unit: write 400000",
		`message.size > 1.5 MB`:                              "1:16: numbers cannot have a size unit: write 1500000",
		`message.size > 2MiB`:                                "1:16: numbers cannot have a size unit: write 2097152",
		`message.size > 1,000`:                               "1:16: numbers cannot contain separators: write 1000",
		`message.size > 3h`:                                  `1:16: write a duration as duration("3h")`,
		`message.size > 90min`:                               `1:16: write a duration as duration("90m")`,
		`message.size > 7d`:                                  `1:16: write a duration as duration("168h")`,
		`message.size > "400"`:                               `1:14: ">" cannot be applied to an integer and a string; write the number without quotes`,
		`rcpt.domain not in lists.ours`:                      `1:13: write "not in" as !(VALUE in LIST)`,
		`not (rcpt.domain in lists.ours)`:                    `1:5: use ! for "not", as in !(CONDITION)`,
		`rcpt.domain == "a" and message.size > 5`:            `1:20: use && for "and"`,
		`message.size > 5 OR rcpt.domain == "a"`:             `1:16: use || for "or"`,
		`rcpt.domain = "a"`:                                  "1:13: use == to test for equality",
		`rcpt.domain <> "a"`:                                 `1:13: use != for "not equal"`,
		`rcpt.domain =~ "a.*"`:                               `1:13: use TEXT.matches("…")`,
		`rcpt.domain like "a%"`:                              `1:13: use TEXT.matches("…")`,
		`rcpt.domain == “a”`:                                 `1:16: use straight quotes around strings: "…" or '…'`,
		`rcpt.domain == "a`:                                  "1:16: the closing quote is missing",
		`rcpt.domain.matches("a\.b")`:                        `1:21: \. is not a valid escape sequence: use the raw string r"a\.b"`,
		`(rcpt.domain == "a"`:                                "1:1: the ( is not closed",
		`rcpt.domain == "a")`:                                "1:19: the ) has no matching opening bracket",
		`rcpt.domain in ("a", "b")`:                          `1:20: write a list with square brackets: ["…", "…"]`,
		`rcpt.domain == "a" &&`:                              "1:22: the expression is incomplete",
		`rcpt.domain == "a" "b"`:                             `1:20: "b" is not expected here`,
		"rcpt.domain == \"a\" &&\n  client.ip in 10.0.0.0/8": `2:16: write an IP address as ip("10.0.0.0/8")`,
		`if rcpt.domain == "a"`:                              `1:1: write the condition without the word "if"`,
		`!rcpt.domain == "a"`:                                `1:1: "!" cannot be applied to a string; write A != B`,
		`rcpt.domain.endswith("a")`:                          "1:21: unknown function endswith; did you mean endsWith?",
		`rcpt.domain.startsWith("a", "b")`:                   "1:23: startsWith() cannot be called on a string with a string and a string",
	} {
		_, err := env.Condition(expr)
		if err == nil || !strings.HasPrefix(err.Error(), want) || strings.Contains(err.Error(), "\n") {
			t.Errorf("%s\n got %v\nwant %s", expr, err, want)
		}
	}
	for expr, want := range map[string]string{
		`lookups.acces.find(sender) == "x"`:     "1:1: unknown name lookups.acces; did you mean lookups.access?",
		`lookups.others.find(sender) == "x"`:    "1:1: unknown name lookups.others; lookups has only: access, `may-send`",
		`lookups.access(sender) == "x"`:         "1:1: to query a table, write lookups.access.find(KEY)",
		`lookups.access[sender] == "x"`:         `1:15: "[…]" cannot be applied to a lookup table and a string; query the table with lookups.NAME.find(KEY)`,
		`lookups.access.lookup(sender) == "x"`:  "1:1: tables have no function lookup; use find(KEY)",
		`lookups.access == "x"`:                 `1:16: "==" cannot be applied to a lookup table and a string; query the table with`,
		`lookups.access`:                        "1:1: the expression returns a lookup table, but a boolean is required; query the table with",
		`lookups.access.find(sender)`:           `1:1: the expression returns a string, but a boolean is required; add a comparison, as in … != ""`,
		`lookups.access.find(sender, 5) == ""`:  "1:20: find() cannot be called on a lookup table with a string and an integer; the key must be",
		`lookups.access.find("sender) == ""`:    "1:34: the closing quote is missing",
		`lookups.access.find(sender) = "OK"`:    "1:29: use == to test for equality",
		`lookups.access.find(sender) == OK`:     `1:32: unknown name OK; available names: lists, lookups, client, sender, rcpt, message, site, vars, spf, applications, hostname, hostnames, zone; if you meant a string, quote it: "OK"`,
		`lookups.may-send.find(sender) == ""`:   "1:1: enclose a name that contains a dash in backticks: lookups.`may-send`",
		"lookups.`may-sent`.find(sender) == ''": "1:1: unknown name lookups.may-sent; did you mean lookups.`may-send`?",
		"sender == `x`":                         "1:11: use straight quotes around strings",
		`sender.domain == corp.example`:         `1:18: unknown name corp.example; if you meant a string, quote it: "corp.example"`,
		`lists.ours(sender.domain)`:             "1:1: to test membership in lists.ours, write VALUE in lists.ours",
		`sender.domain.in(lists.ours)`:          `1:15: "in" is an operator, not a method: write VALUE in LIST`,
		`${sender} == "x"`:                      "1:1: do not use ${…} inside an expression: write sender",
		`env.HOME == ""`:                        "1:1: unknown name env.HOME; this environment variable is not set",
		`!rcpt.known()`:                         "1:2: rcpt.known is a variable, not a function",
		`dns.mx(sender.domain)`:                 "1:1: unknown function dns.mx; the only dns function is dns.takes_mail(DOMAIN)",
		`takes_mail(sender.domain)`:             "1:11: write dns.takes_mail(DOMAIN)",
		`dnsbl(client.ip, "bl.example") != ""`:  `1:6: "dnsbl" cannot be applied to an IP address and a string; write dnsbl("ZONE", client.ip)`,
		`dnsbl("bl.example", client.ip)`:        `1:1: the expression returns a string, but a boolean is required; add a comparison`,
	} {
		_, err := env.Condition(expr)
		if err == nil || !strings.HasPrefix(err.Error(), want) || strings.Contains(err.Error(), "\n") {
			t.Errorf("%s\n got %v\nwant %s", expr, err, want)
		}
	}
	if _, err := env.Condition(`rcpt.known && dnsbl("a", client.ip) == "" && dns.takes_mail("x")`,
		"rcpt", "client"); err == nil || strings.Count(err.Error(), "only in policy rules") != 3 {
		t.Errorf("Condition() for a router: error = %v, want three policy-only errors", err)
	}
	if _, err := env.Condition(`rcpt.known && dnsbl("a", client.ip) == "" && dns.takes_mail("x")`, "rcpt", "client", "asked"); err != nil {
		t.Error(err)
	}
	if _, err := env.MessageCondition(`age > 3600`); err == nil ||
		err.Error() != `1:5: ">" cannot be applied to a duration and an integer; write a duration as duration("3h")` {
		t.Errorf("MessageCondition(age > 3600) error = %v, want the hint about durations", err)
	}
}
