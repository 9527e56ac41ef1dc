package table

import "testing"

func TestReplace(t *testing.T) {
	const text = "# staff\r\nAnn@Corp.Example: one\r\n  more\r\nbob two\r\n\"ann@corp.example\" hidden\ncy:three"
	if got, ok := Get([]byte(text), "ann@corp.example"); got != "one more" || !ok {
		t.Errorf("Get = %q, %t; want the first entry", got, ok)
	}
	for _, c := range []struct{ key, line, want string }{
		{"ann@corp.example", "", "# staff\r\nbob two\r\ncy:three"},
		{"ANN@corp.example", "ann@corp.example:new", "# staff\r\nann@corp.example:new\nbob two\r\ncy:three"},
		{"ann", "ann:new", text + "\nann:new\n"},
		{"staff", "", text},
	} {
		if got := Replace([]byte(text), c.key, c.line); string(got) != c.want {
			t.Errorf("Replace(%q, %q) = %q, want %q", c.key, c.line, got, c.want)
		}
	}
}
