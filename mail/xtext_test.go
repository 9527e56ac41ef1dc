package mail

import (
	"errors"
	"testing"
)

func TestXText(t *testing.T) {
	tests := []struct{ plain, xtext string }{
		{"", ""},
		{"abc!~", "abc!~"},
		{"a+b=c d", "a+2Bb+3Dc+20d"},
		{"rfc822;jörg@x.org", "rfc822;j+C3+B6rg@x.org"},
	}
	for _, tt := range tests {
		if got := XText(tt.plain); got != tt.xtext {
			t.Errorf("%q: encoded as %q, want %q", tt.plain, got, tt.xtext)
		}
		if got, err := ParseXText(tt.xtext); got != tt.plain || err != nil {
			t.Errorf("ParseXText(%q) = %q, %v, want %q", tt.xtext, got, err, tt.plain)
		}
	}
	if got, err := ParseXText("a+2bb"); got != "a+b" || err != nil {
		t.Errorf("ParseXText() with lowercase hex = %q, %v, want \"a+b\"", got, err)
	}
	for _, s := range []string{"a=b", "a b", "a+", "a+2", "a+2G", "a+G2", "+0D+0A", "+00", "+7F", "+FF", "ö", "a\n"} {
		if got, err := ParseXText(s); !errors.Is(err, ErrBadXText) {
			t.Errorf("ParseXText(%q) = %q, %v, want ErrBadXText", s, got, err)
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
		if got := OriginalText(original); got != want {
			t.Errorf("OriginalText(%s) = %s, want %s", original, got, want)
		}
	}
}

func FuzzXText(f *testing.F) {
	f.Add("a+2Bb")
	f.Fuzz(func(t *testing.T, s string) {
		plain, err := ParseXText(s)
		if err != nil {
			return
		}
		if again, err := ParseXText(XText(plain)); err != nil || again != plain {
			t.Fatalf("ParseXText(%q) = %q, but its round trip gives %q, %v", s, plain, again, err)
		}
	})
}
