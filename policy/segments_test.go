package policy

import (
	"strings"
	"testing"
)

func TestSplitTemplate(t *testing.T) {
	for text, want := range map[string]string{
		"":                    "",
		"a":                   "a",
		"a ${b} c":            "a |<b>| c",
		`${"}"}${{"a": 1}.a}`: `<"}">|<{"a": 1}.a>`,
		`${'\'}'}`:            `<'\'}'>`,
		"a$b{c}":              "a$b{c}",
		"a ${b ${c}":          "a |open at 2",
		"${":                  "open at 0",
	} {
		parts, open := splitTemplate(text)
		var got []string
		for _, p := range parts {
			if !strings.HasPrefix(text[p.Offset:], p.Text) {
				t.Errorf("splitTemplate(%s): segment %q is not at its offset %d", text, p.Text, p.Offset)
			}
			if p.IsExpression {
				p.Text = "<" + p.Text + ">"
			}
			got = append(got, p.Text)
		}
		if open >= 0 {
			got = append(got, "open at "+string(rune('0'+open)))
		}
		if got := strings.Join(got, "|"); got != want {
			t.Errorf("splitTemplate(%s) = %s, want %s", text, got, want)
		}
	}
}

func TestTruncateLines(t *testing.T) {
	for text, want := range map[string]string{"abcd": "abcd", "abcde\nfghijk\nx": "abcd\nfghi\nx", "abcü": "abc", "üüü": "üü"} {
		if got := truncateLines(text, 4); got != want {
			t.Errorf("truncateLines(%s, 4) = %s, want %s", text, got, want)
		}
	}
}
