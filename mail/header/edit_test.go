package header

import (
	"io"
	"slices"
	"strings"
	"testing"
	"testing/iotest"

	"pgregory.net/rapid"

	"quorumta/mail"
)

// edited returns content with the edits applied.
func edited(t interface {
	Helper()
	Fatal(...any)
}, content string, edits []mail.HeaderEdit) string {
	t.Helper()
	got, err := io.ReadAll(ApplyEdits(iotest.DataErrReader(iotest.OneByteReader(strings.NewReader(content))), edits))
	if err != nil {
		t.Fatal(err)
	}
	return string(got)
}

func TestEdits(t *testing.T) {
	from := Header{"A: 1\r\n", "B: 2\r\n three\r\n", "A: 1\r\n", "C: 4\r\n"}
	add := Field("X-Spam: yes\r\n")
	for name, c := range map[string]struct {
		to    Header
		edits []mail.HeaderEdit
	}{
		"nothing":  {from, nil},
		"at end":   {append(slices.Clone(from), add), []mail.HeaderEdit{{Offset: 32, Insert: string(add)}}},
		"at top":   {append(Header{add}, from...), []mail.HeaderEdit{{Insert: string(add)}}},
		"taken":    {Header{from[0], from[2], from[3]}, []mail.HeaderEdit{{Offset: 6, RemoveLength: 14, RemovePrefix: "B"}}},
		"replaced": {Header{from[0], add, from[2], from[3]}, []mail.HeaderEdit{{Offset: 6, RemoveLength: 14, RemovePrefix: "B", Insert: string(add)}}},
		"all gone": {
			nil, []mail.HeaderEdit{
				{RemoveLength: 6, RemovePrefix: "A"}, {Offset: 6, RemoveLength: 14, RemovePrefix: "B"},
				{Offset: 20, RemoveLength: 6, RemovePrefix: "A"}, {Offset: 26, RemoveLength: 6, RemovePrefix: "C"},
			},
		},
	} {
		edits := Diff(from, c.to)
		if !slices.Equal(edits, c.edits) {
			t.Errorf("%s: Edits() = %+v, want %+v", name, edits, c.edits)
		}
		if got := edited(t, string(from.Bytes())+"body", edits); got != string(c.to.Bytes())+"body" {
			t.Errorf("%s: edited content:\n%s\nwant:\n%sbody", name, got, c.to.Bytes())
		}
	}
}

// New fields cannot end the header, and are converted to ASCII where required.
func TestNewFieldsAreSanitized(t *testing.T) {
	for text, want := range map[string]string{
		"X: a\r\n\r\nbody":  "X: a\r\n\tbody\r\n",
		"X: Grüße\r\n":      "X: =?utf-8?q?Gr=C3=BC=C3=9Fe?=\r\n",
		"To: ü@b.c":         "To: =?utf-8?q?=C3=BC=40b=2Ec?=:;\r\n",
		"X: folded\r\n y":   "X: folded\r\n\ty\r\n",
		"X\r\nY: z":         "",
		"no field\r\n":      "",
		"":                  "",
		"\r\nX: a\r\n":      "",
		"Gr\xc3\xbc: a\r\n": "",
	} {
		parsed, err := NormalizeAdded(nil, Header{Field(text)}, false)
		if want == "" {
			if err == nil {
				t.Errorf("NormalizeAdded(%q) = %q, want an error", text, parsed)
			}
			continue
		}
		if err != nil || len(parsed) != 1 || parsed[0] != Field(want) {
			t.Errorf("NormalizeAdded(%q) = %q, %v, want %q", text, parsed, err, want)
		}
	}
	if parsed, err := NormalizeAdded(Header{"X:  ü\r\n"}, Header{"X:  ü\r\n", "To: ü@b.c"}, true); err != nil ||
		parsed[0] != "X:  ü\r\n" || parsed[1] != "To: ü@b.c\r\n" {
		t.Errorf("NormalizeAdded() with UTF-8 allowed = %q, %v, want both fields in UTF-8", parsed, err)
	}
}

// Edits can turn any header into any other, and SizeChange gives the change in size.
func TestEditsMakeAnyHeader(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		field := rapid.SampledFrom([]Field{"A: 1\r\n", "B: 2\r\n\tthree\r\n", "C: 3\r\n", "D: 4\r\n"})
		from := Header(rapid.SliceOfN(field, 0, 8).Draw(t, "from"))
		to := Header(rapid.SliceOfN(field, 0, 8).Draw(t, "to"))
		edits := Diff(from, to)
		before := string(from.Bytes()) + "body"
		got := edited(t, before, edits)
		if got != string(to.Bytes())+"body" || SizeChange(edits) != int64(len(got)-len(before)) {
			t.Fatalf("%q became %q by %+v", before, got, edits)
		}
	})
}

// A display name with any content yields exactly one mailbox.
func TestNames(t *testing.T) {
	for name, want := range map[string]string{
		"Ann Lee":           `Ann Lee <a@x.example>`,
		"Doe, John":         `"Doe, John" <a@x.example>`,
		`The "A" \ B`:       `"The \"A\" \\ B" <a@x.example>`,
		"Jörg Müller":       `=?utf-8?q?J=C3=B6rg_M=C3=BCller?= <a@x.example>`,
		"Müller, Jörg":      `=?utf-8?q?M=C3=BCller=2C_J=C3=B6rg?= <a@x.example>`,
		"a\r\nBcc: <b@c>":   `"a Bcc: <b@c>" <a@x.example>`,
		"=?utf-8?Q?a=2Cb?=": `"=?utf-8?Q?a=2Cb?=" <a@x.example>`,
		" ":                 `a@x.example`,
	} {
		got := FormatMailbox(name, mail.Address{Local: "a", Domain: "x.example"})
		if boxes := Mailboxes(got); got != want || len(boxes) != 1 || boxes[0].Address(got) != "a@x.example" {
			t.Errorf("FormatMailbox(%q) = %s, want %s", name, got, want)
		}
	}
	f, ok := ParseField(`Reply-To: "Müller, Jörg" <a@x.example>, b@x.example`, false)
	if want := "Reply-To: =?utf-8?q?M=C3=BCller=2C_J=C3=B6rg?= <a@x.example>, b@x.example\r\n"; !ok || string(f) != want {
		t.Errorf("Parse() = %q, want %q", f, want)
	}
}
