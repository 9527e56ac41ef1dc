package local

import (
	"strings"
	"testing"
)

func FuzzUnixLines(f *testing.F) {
	f.Add("a\r\nb\r\n", 1)
	f.Add("a\r\r\n\rb\n\r\n", 2)
	f.Fuzz(func(t *testing.T, s string, n int) {
		s += "\r\n"
		n = max(1, n%16)
		var out strings.Builder
		w := lfWriter{w: &out}
		for rest := s; rest != ""; {
			k := min(n, len(rest))
			if _, err := w.Write([]byte(rest[:k])); err != nil {
				t.Fatal(err)
			}
			rest = rest[k:]
		}
		if want := strings.ReplaceAll(s, "\r\n", "\n"); out.String() != want || w.out != int64(len(want)) || w.in != int64(len(s)) {
			t.Errorf("lfWriter turned %q into %q with counts %d in, %d out, want %q", s, out.String(), w.in, w.out, want)
		}
	})
}
