package strict

import (
	"fmt"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

// TestFindMistakeLocatesSyntaxErrors checks the position and hint for common YAML mistakes.
func TestFindMistakeLocatesSyntaxErrors(t *testing.T) {
	const above = "node: n1\ndns: {servers: [127.0.0.1]}\nlists:\n  ours: [a.example,\n    b.example]\nrouters:\n"
	const below = "    tls: try\nlog:\n  format: text\n"
	for name, x := range map[string]struct{ text, want string }{
		"a tab":               {"  - name: out\n\thosts: [a]\n", "8:1: the line is indented with a tab"},
		"a tab behind spaces": {"  - name: out\n  \thosts: [a]\n", "8:3: the line is indented with a tab"},
		"indented too much": {
			"  - name: out\n     hosts: [a]\n", "8:6: the line is indented more than the previous key, which already has a value; align it with the other keys of its section, at column 5",
		},
		"too little": {"  - name: out\n   hosts: [a]\n", "8:4: the line starts in column 4, which does not match the indentation"},
		"under the dash": {
			"  - name: out\n  hosts: [a]\n", `8:3: the key is aligned with the "- " of the list above it; align it with the other keys of its section, at column 5`,
		},
		"brackets in {}": {"  - {name: out, hosts: [a], if: rcpt.domain in [\"x\"]}\n", "7:48: a value that contains [ must be quoted inside {…}"},
		"a field in {}":  {"  - {name: out, hosts: [a], if: header[\"x\"] == \"\"}\n", "7:39: a value that contains [ must be quoted inside {…}"},
		"several lines": {
			"  - {name: out,\n     hosts: [a],\n     if: rcpt.domain in [\"x\"]}\n", "9:25: a value that contains [ must be quoted inside {…}",
		},
		"a } that is missing":    {"  - {name: out, hosts: [a]\n", "7:5: the { is not closed"},
		"a ] that is missing":    {"  - name: out\n    hosts: [\"a\"\n", "8:12: the [ is not closed"},
		"the wrong bracket":      {"  - {name: out, hosts: [a}]\n", "7:24: the [ is not closed"},
		"a colon at the end":     {"  - {name: out, hosts: [a, ::1:25:]}\n", "7:34: a value that ends with a colon must be quoted inside […]"},
		"a comma":                {"  - {name: out hosts: [a]}\n", `7:21: this entry contains a second ": "; add the missing comma`},
		"behind quotes in []":    {"  - {name: out, headers_add: [\"a\" + sender.address]}\n", "7:35: unexpected text after a closing quote or bracket"},
		"behind quotes":          {"  - name: out\n    if: \"x\" in rcpt.domain\n", "8:12: unexpected text after the closing quote; quote the whole value"},
		"a quote not closed":     {"  - name: \"out\n    hosts: [\"a\"]\n", "7:11: the closing quote is missing"},
		"a colon in a text":      {"  - name: out\n    if: rcpt.local == \"a: b\"\n", `8:9: the unquoted value contains ": "`},
		"no colon":               {"  - name out\n    hosts: [a]\n", "7:5: a colon is missing; write key: value"},
		"a no-break space":       {"  - name:\u00A0out\n    hosts: [a]\n", "7:10: the colon is followed by a non-breaking space"},
		"no space behind it":     {"  - name:out\n    hosts: [a]\n", "7:9: a space is missing after the colon"},
		"= in the colon's place": {"  - name: out\n    hosts = a\n", "8:5: a colon is missing; write key: value"},
		"a star":                 {"  - name: out\n    hosts: [*.example.com]\n", "8:13: a value that starts with * must be quoted"},
		"an at":                  {"  - name: out\n    if: @x\n", "8:9: a value that starts with @ must be quoted"},
		"a backslash":            {"  - name: out\n    if: \"a\\d\"\n", `8:11: \d is not a valid escape sequence in double quotes`},
		"an en dash":             {"  – name: out\n    hosts: [a]\n", "7:3: the line starts with –; replace the typographic dash with a hyphen"},
		"an em dash":             {"  - {name: a}\n  — name: out\n", "8:3: the line starts with —"},
		"typographic quotes":     {"  - name: out\n    if: “a: b”\n", "8:9: “ is not a quotation mark in YAML; replace the typographic quotes"},
		"typographic in {}":      {"  - {name: out, if: ‘x in [a]’}\n", "7:21: ‘ is not a quotation mark in YAML"},
		"a typographic end":      {"  - name: \"out”\n    hosts: [a]\n", "7:15: ” is not a quotation mark in YAML"},
		"typographic in a text":  {"  - {name: 'a, “b”' hosts: [a]} # “c”\n", "7:25: unexpected text after a closing quote"},
		"a reference":            {"  - name: out\n    if: *x\n", "8:9: *x is read as a reference to an undefined YAML anchor"},
	} {
		t.Run(name, func(t *testing.T) {
			text := above + x.text + below
			var doc yaml.Node
			err := yaml.Unmarshal([]byte(text), &doc)
			if err == nil {
				t.Fatal("the text is valid YAML, want a syntax error")
			}
			m := FindSyntaxError([]byte(text), err)
			if got := fmt.Sprintf("%d:%d: %s; %s", m.Line, m.Column, m.Message, m.Hint); !strings.HasPrefix(got, x.want) {
				t.Errorf("FindSyntaxError() = %s\nwant prefix %s\nlibrary error: %v", got, x.want, err)
			}
		})
	}
}
