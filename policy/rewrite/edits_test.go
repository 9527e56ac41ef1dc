package rewrite

import (
	"slices"
	"testing"

	"quorumta/mail/header"
)

func TestFirstMatchingEditChangesAField(t *testing.T) {
	edit := func(do Action, text string, patterns ...string) Edit {
		e := Edit{Name: string(do), Action: do, Text: text}
		for _, source := range patterns {
			p, err := ParsePattern(source)
			if err != nil {
				t.Fatal(err)
			}
			e.Match = append(e.Match, p)
		}
		return e
	}
	edits := Edits{
		edit(Keep, "", "/^X-Keep:/"),
		edit(Remove, "", "/^x-/", "!/public/"),
		edit(Replace, "Subject: [$$5]$1", "/^Subject:(.*)/"),
		edit(Prepend, "Was-To: $1", "/^To: (.*)/"),
		edit(Replace, "$1", "/^Comments: (.*)/"),
	}
	for field, want := range map[header.Field]header.Header{
		"X-Keep: a\r\n":              {"X-Keep: a\r\n"},
		"X-Other: a\r\n":             nil,
		"X-Other: a\r\n public\r\n":  {"X-Other: a\r\n public\r\n"},
		"subject: a\r\n b\r\n":       {"Subject: [$5] a\r\n b\r\n"},
		"Subject: $1\r\r\n":          {"Subject: [$5] $1\r\n"},
		"Subject: a\rBcc: b\r\n":     {"Subject: [$5] a\r\n\tBcc: b\r\n"},
		"To: a@b.example\r\n":        {"Was-To: a@b.example\r\n", "To: a@b.example\r\n"},
		"Comments: not a field\r\n":  {"Comments: not a field\r\n"},
		"From: ann@corp.example\r\n": {"From: ann@corp.example\r\n"},
	} {
		got, names := edits.Apply(header.Header{field}, false)
		if changed := !slices.Equal(want, header.Header{field}); !slices.Equal(got, want) || changed != (len(names) == 1) {
			t.Errorf("%q became %q by %v, want %q", field, got, names, want)
		}
	}
}
