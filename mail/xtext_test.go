package mail

import (
	"errors"
	"strings"
	"testing"
	"unicode"
	"unicode/utf8"
)

func TestXText(t *testing.T) {
	tests := []struct{ plain, xtext string }{
		{"", ""},
		{"abc!~", "abc!~"},
		{"a+b=c d", "a+2Bb+3Dc+20d"},
		{"rfc822;jörg@x.org", "rfc822;j+C3+B6rg@x.org"},
	}
	for _, tt := range tests {
		if got := EncodeXText(tt.plain); got != tt.xtext {
			t.Errorf("%q: encoded as %q, want %q", tt.plain, got, tt.xtext)
		}
		if got, err := parseXText(tt.xtext); got != tt.plain || err != nil {
			t.Errorf("parseXText(%q) = %q, %v, want %q", tt.xtext, got, err, tt.plain)
		}
	}
}

// An original recipient is encoded according to its address type.
func TestOriginalText(t *testing.T) {
	for original, want := range map[string]string{
		"": "", "nothing": "",
		"rfc822;a+b=c@x.org":       "rfc822;a+2Bb+3Dc@x.org",
		"x400;/c=de/":              "x400;/c+3Dde/",
		"utf-8;a+b@x.org":          `utf-8;a\x{2B}b@x.org`,
		"utf-8;j\u00f6 \\=@\u4f8b": `utf-8;j\x{F6}\x{20}\x{5C}\x{3D}@\x{4F8B}`,
		"rfc822;j\u00f6@x.org":     `utf-8;j\x{F6}@x.org`,
	} {
		if got := EncodeORCPT(original); got != want {
			t.Errorf("OriginalText(%s) = %s, want %s", original, got, want)
		}
	}
}

func FuzzXText(f *testing.F) {
	f.Add("a+2Bb")
	f.Fuzz(func(t *testing.T, s string) {
		plain, err := parseXText(s)
		if err != nil {
			return
		}
		if again, err := parseXText(EncodeXText(plain)); err != nil || again != plain {
			t.Fatalf("parseXText(%q) = %q, but its round trip gives %q, %v", s, plain, again, err)
		}
	})
}

var errBadXText = errors.New("invalid xtext")

// parseXText is the inverse of EncodeXText. It rejects control characters and invalid UTF-8.
func parseXText(s string) (string, error) {
	var b strings.Builder
	for i := 0; i < len(s); i++ {
		c := s[i]
		switch {
		case isXChar(c):
			b.WriteByte(c)
			continue
		case c != '+' || i+2 >= len(s):
			return "", errBadXText
		}
		hi, lo := hexValue(s[i+1]), hexValue(s[i+2])
		if hi < 0 || lo < 0 {
			return "", errBadXText
		}
		b.WriteByte(byte(hi<<4 | lo))
		i += 2
	}
	text := b.String()
	if !utf8.ValidString(text) || strings.ContainsFunc(text, unicode.IsControl) {
		return "", errBadXText
	}
	return text, nil
}
