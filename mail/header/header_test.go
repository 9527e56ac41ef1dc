package header

import (
	"bufio"
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestRead(t *testing.T) {
	long := "X: " + strings.Repeat("y", 10000) + "\r\n"
	for name, c := range map[string]struct {
		content string
		fields  []Field
		body    string
	}{
		"plain":              {"A: 1\r\nB: 2\r\n\r\nbody\r\n", []Field{"A: 1\r\n", "B: 2\r\n"}, "body\r\n"},
		"folded":             {"A: 1\r\n 2\r\n\t3\r\nB: 2\r\n\r\n", []Field{"A: 1\r\n 2\r\n\t3\r\n", "B: 2\r\n"}, ""},
		"no body":            {"A: 1\r\n", []Field{"A: 1\r\n"}, ""},
		"no line end":        {"A: 1\r\nB: 2", []Field{"A: 1\r\n", "B: 2\r\n"}, ""},
		"no header":          {"\r\nbody", nil, "body"},
		"nothing":            {"", nil, ""},
		"fold first":         {" A: 1\r\nB: 2\r\n\r\n", []Field{" A: 1\r\n", "B: 2\r\n"}, ""},
		"no name":            {"From me Mon\r\nB: 2\r\n\r\nx", []Field{"From me Mon\r\n", "B: 2\r\n"}, "x"},
		"white line":         {"A: 1\r\n \r\nB: 2\r\n\r\nx", []Field{"A: 1\r\n \r\n", "B: 2\r\n"}, "x"},
		"longer than buffer": {long + "B: 2\r\n\r\nx", []Field{Field(long), "B: 2\r\n"}, "x"},
	} {
		t.Run(name, func(t *testing.T) {
			r := bufio.NewReaderSize(strings.NewReader(c.content), 64)
			h, err := Read(r, 1<<20)
			if err != nil {
				t.Fatal(err)
			}
			if d := cmp.Diff(c.fields, []Field(h)); d != "" {
				t.Errorf("Read() fields differ (-want +got):\n%s", d)
			}
			rest, _ := io.ReadAll(r)
			if string(rest) != c.body {
				t.Errorf("body = %q, want %q", rest, c.body)
			}
		})
	}
}

func TestReadIsBounded(t *testing.T) {
	endless := strings.NewReader(strings.Repeat("x", 5000))
	if _, err := Read(bufio.NewReaderSize(endless, 64), 1000); !errors.Is(err, ErrTooLong) {
		t.Errorf("Read() = %v, want ErrTooLong", err)
	}
}

// A parsed header is written back byte for byte.
func FuzzReadKeepsOctets(f *testing.F) {
	f.Add("A: 1\r\n 2\r\n\r\nbody")
	f.Add("x\r\n\r\n")
	f.Fuzz(func(t *testing.T, s string) {
		s = strings.NewReplacer("\n", "\r\n").Replace(strings.ReplaceAll(s, "\r", ""))
		r := bufio.NewReaderSize(strings.NewReader(s), 16)
		h, err := Read(r, 1<<20)
		if err != nil {
			t.Fatal(err)
		}
		rest, _ := io.ReadAll(r)
		got := string(h.Bytes()) + string(rest)
		// A message that ends within its header gets the missing line ends.
		if got != s && got != s+"\r\n" && got != s+"\r\n\r\n" {
			t.Errorf("%q became %q", s, got)
		}
		if int64(len(h.Bytes())) != h.Size() {
			t.Errorf("Size() = %d, want %d", h.Size(), len(h.Bytes()))
		}
	})
}

func TestFieldParts(t *testing.T) {
	f := Field("Subject : one\r\n two \r\n")
	if f.Name() != "Subject" || !f.Is("subject") || f.Text() != "one two" || f.Value() != " one\r\n two " {
		t.Errorf("Name(), Text(), Value() = %q, %q, %q, want Subject with its unfolded and raw values", f.Name(), f.Text(), f.Value())
	}
	for _, malformed := range []Field{"no colon\r\n", " : x\r\n", "a b: x\r\n", ": x\r\n", "\xc3\xa9: x\r\n"} {
		if malformed.Name() != "" {
			t.Errorf("%q: Name() = %q, want none", malformed, malformed.Name())
		}
	}
}

func TestMakePreventsHeaderInjection(t *testing.T) {
	for value, want := range map[string]Field{
		"one":                     "X: one\r\n",
		"":                        "X:\r\n",
		"one\r\n\r\nEvil: 1":      "X: one\r\n\tEvil: 1\r\n",
		"one\nBcc: x@y\r":         "X: one\r\n\tBcc: x@y\r\n",
		"\n\n":                    "X:\r\n",
		"a\x00b":                  "X: a\r\n\tb\r\n",
		" folded\r\n  already \n": "X: folded\r\n\talready\r\n",
	} {
		if got := NewField("X", value); got != want {
			t.Errorf("Make(%q) = %q, want %q", value, got, want)
		}
	}
}

// Exact preserves the bytes of a signed field, but a value still cannot end the header.
func TestExact(t *testing.T) {
	for value, want := range map[string]Field{
		"  one ":              "X:  one \r\n",
		"one\n \t two\r\n\tx": "X:one\r\n \t two\r\n\tx\r\n",
		"":                    "X:\r\n",
		"one\n\nEvil: 1\r\r":  "X:one\r\n\tEvil: 1\r\n",
		"a\x00b\n":            "X:ab\r\n",
	} {
		if got := NewRawField("X", value); got != want {
			t.Errorf("Exact(%q) = %q, want %q", value, got, want)
		}
	}
}

func TestLookup(t *testing.T) {
	h := Header{"To: a\r\n", "cc: b\r\n", "TO: c\r\n"}
	if h.Get("to") != "To: a\r\n" || len(h.All("to")) != 2 || h.Get("bcc") != "" {
		t.Errorf("Get(to) = %q, All(to) = %q, Get(bcc) = %q, want the first To, both, and nothing", h.Get("to"), h.All("to"), h.Get("bcc"))
	}
}

// BenchmarkRead parses a header with several Received fields.
func BenchmarkRead(b *testing.B) {
	text := strings.Repeat("Received: from a.example (a.example [192.0.2.1])\r\n\tby b.example with ESMTPS id 1\r\n\tfor <c@d.example>; Mon, 23 Nov 2026 12:00:00 +0000\r\n", 4) +
		"From: a@b.example\r\nTo: c@d.example\r\nSubject: x\r\nDate: Mon, 23 Nov 2026 12:00:00 +0000\r\nMessage-ID: <1@b.example>\r\n\r\nbody\r\n"
	from := strings.NewReader(text)
	r := bufio.NewReader(from)
	b.ReportAllocs()
	for b.Loop() {
		from.Reset(text)
		r.Reset(from)
		if h, err := Read(r, 1<<20); err != nil || len(h) != 9 {
			b.Fatalf("Read() = %d fields, %v, want 9", len(h), err)
		}
	}
}
