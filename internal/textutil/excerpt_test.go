package textutil

import (
	"strings"
	"testing"
)

func TestReplace(t *testing.T) {
	long := strings.Repeat("abcdefg ", 1000) + "the end"
	for _, x := range []struct{ source, text, want string }{
		{"Your code is 481516", "Unwanted: Your code is 481516.", "Unwanted: *."},
		{"Your code is 481516", "YOUR CODE was cut", "*was cut"},
		{"Your code is 481516", "code=481516, again 481516", "code=*, again*"},
		{"Your code is 481516", "No such code \xff", "No such*\xef\xbf\xbd"},
		{"Your code is 481516", "Relaying denied \xff", "Relaying denied \xff"},
		{"Grüße aus Köln", `"GRÜßE AUS"`, `"*"`},
		{"4711", "PIN 4711, not 471", "PIN *, not 471"},
		{long, "<" + long + ">", "<*>"},
	} {
		s := NewExcerptSource(x.source)
		if got := s.ReplaceExcerpts(x.text, "*"); got != x.want {
			t.Errorf("Replace(%.40q) = %.40q, want %q", x.text, got, x.want)
		}
	}
}
