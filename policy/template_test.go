package policy

import (
	"strings"
	"testing"

	"quorumta/mail"
	"quorumta/policy/taint"
)

func TestTemplates(t *testing.T) {
	w := newWorld(t)
	w.facts.Vars = mail.Vars{}.With("note", "a\r\n250 Ok\x00\u2028x")
	for text, want := range map[string]string{
		"":                              "",
		"plain $5 {x}":                  "plain $5 {x}",
		"${client.ip} is listed":        "10.20.30.40 is listed",
		"${message.size}/${client.tls}": "5000/true",
		"${12.0} ${0.5} ${-3} ${1.25}":  "12.0 0.5 -3 1.25",
		`${duration("90s")} ${"}"}${{"a": "b"}["a"]}`: "1m30s }b",
		`${["a", "b"]}`:                        "a, b",
		"two\nlines ${vars.note}":              "two\nlines a  250 Ok  x",
		"${lookups.slow.find(sender)}":         "yes",
		`${dnsbl("full", client.ip)}: ${rcpt}`: "listed: Info@example.com",
		`${'${'}x}`:                            "${x}",
	} {
		template, err := w.env.Template(text)
		if err != nil {
			t.Errorf("Template(%s): %v", text, err)
			continue
		}
		if got, err := template.Eval(w.facts); got != want || err != nil || template.IsConstant() != !strings.Contains(text, "${") {
			t.Errorf("%s: Eval() = %q, %v; want %q", text, got, err, want)
		}
		if marked, err := template.EvalMarked(w.facts); taint.Unmark(marked) != want || err != nil {
			t.Errorf("%s: Plain(Marked()) = %q, %v; want %q", text, taint.Unmark(marked), err, want)
		}
	}
	template, err := w.env.Template("to ${rcpt.local}, x")
	if err != nil {
		t.Fatal(err)
	}
	w.facts.Rcpt.Local = "a,\nb"
	if marked, err := template.EvalMarked(w.facts); showMarkers(marked) != "to a‹,›‹ ›b, x" || err != nil {
		t.Errorf("Marked() = %s, %v; want the comma marked and the newline as a marked space", showMarkers(marked), err)
	}
	w.facts.Rcpt.Local = strings.Repeat("ü", 400)
	if reply, err := template.EvalReply(w.facts); reply != "to "+strings.Repeat("ü", 248) || err != nil {
		t.Errorf("Reply() = %d octets: %s, %v; want 499 octets", len(reply), reply, err)
	}
}

func TestTemplateErrorsHavePositions(t *testing.T) {
	w := newWorld(t)
	for text, want := range map[string]string{
		"a ${client.pi} b":               "1:5: unknown name client.pi; did you mean client.ip?",
		"ü\n${rcpt} ${rcpt.domian} ${x}": "2:11: unknown name rcpt.domian; did you mean rcpt.domain?\n2:26: unknown name x",
		"a ${client.ip":                  "1:3: ${ has no closing }",
		"a ${}":                          "1:5: expected an expression",
		"${nets}":                        "1:3: ",
		"${header}":                      "1:3: ",
		`${{"a": "b"}}`:                  "1:3: a value of type map(string, string) cannot be inserted into a string",
	} {
		if _, err := w.env.Template(text); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%s: got %v; want %s", text, err, want)
		}
	}
}
