package smtpclient

import (
	"bufio"
	"bytes"
	"io"
	"net/textproto"
	"strings"
	"syscall"
	"testing"
	"testing/iotest"
	"time"

	"quorumta/internal/crlf"
)

func stuffed(t *testing.T, r io.Reader) string {
	t.Helper()
	var out bytes.Buffer
	w := bufio.NewWriter(&out)
	s := crlf.Writer{W: w, StuffDots: true}
	if _, err := copyContent(&s, r, make([]byte, 64)); err != nil {
		t.Fatal(err)
	}
	_ = w.Flush()
	return out.String()
}

func TestStuffing(t *testing.T) {
	for _, c := range []struct{ in, want string }{
		{"", ""},
		{"a\r\n", "a\r\n"},
		{"a", "a\r\n"},
		{".", "..\r\n"},
		{".a\r\n.\r\n..b\r\n", "..a\r\n..\r\n...b\r\n"},
		{"a\r\n\r\n.\r\n", "a\r\n\r\n..\r\n"},
		{"a.b\r\n", "a.b\r\n"},
		{"a\n.\nb\n", "a\r\n..\r\nb\r\n"},
		{"a\r.\rb", "a\r\n..\r\nb\r\n"},
		{"a\r\r\nb\r", "a\r\n\r\nb\r\n"},
		{"\n\r\n\r", "\r\n\r\n\r\n"},
	} {
		for name, r := range map[string]io.Reader{
			"whole":    strings.NewReader(c.in),
			"by bytes": iotest.OneByteReader(strings.NewReader(c.in)),
			"halves":   iotest.HalfReader(strings.NewReader(c.in)),
			"with EOF": iotest.DataErrReader(strings.NewReader(c.in)),
		} {
			if got := stuffed(t, r); got != c.want {
				t.Errorf("dot-stuffing %q (%s) = %q, want %q", c.in, name, got, c.want)
			}
		}
	}
}

// FuzzStuffing checks that the output has no line with a single dot and no bare CR or LF, and does not depend
// on read boundaries.
func FuzzStuffing(f *testing.F) {
	f.Add("a\r\n.\r\nb")
	f.Add("\r\r\n.\r.\n.")
	f.Fuzz(func(t *testing.T, s string) {
		got := stuffed(t, strings.NewReader(s))
		if other := stuffed(t, iotest.OneByteReader(strings.NewReader(s))); other != got {
			t.Fatalf("input %q: output %q differs from bytewise output %q", s, got, other)
		}
		theirs, err := io.ReadAll(textproto.NewReader(bufio.NewReader(strings.NewReader(got + ".\r\n"))).DotReader())
		if clean := strings.ReplaceAll(s, "\r\n", "\n"); !strings.Contains(clean, "\r") && strings.Count(clean, "\n") == strings.Count(s, "\r\n") {
			if err != nil || strings.TrimSuffix(string(theirs), "\n") != strings.TrimSuffix(clean, "\n") {
				t.Fatalf("input %q: textproto decodes %q, %v, want the input", s, theirs, err)
			}
		}
		plain := strings.ReplaceAll(got, "\r\n", "")
		if strings.ContainsAny(plain, "\r\n") || strings.Contains("\r\n"+got, "\r\n.\r\n") {
			t.Fatalf("input %q: output %q has a bare CR, LF or dot line", s, got)
		}
		if got != "" && !strings.HasSuffix(got, "\r\n") {
			t.Fatalf("input %q: output %q does not end with CRLF", s, got)
		}
	})
}

// BenchmarkStuffing measures dot-stuffing for various line lengths. The target is 1 GB/s for typical lines.
func BenchmarkStuffing(b *testing.B) {
	for name, line := range map[string]string{
		"lines of 72":  strings.Repeat("x", 72) + "\r\n",
		"lines of 998": strings.Repeat("x", 998) + "\r\n",
		"empty lines":  "\r\n",
		"dots":         ".\r\n",
	} {
		content, buf := bytes.Repeat([]byte(line), 1<<20/len(line)), make([]byte, blockSize)
		b.Run(name, func(b *testing.B) {
			b.SetBytes(int64(len(content)))
			start := cpuTime()
			for b.Loop() {
				s := crlf.Writer{W: bufio.NewWriterSize(io.Discard, blockSize), StuffDots: true}
				if _, err := copyContent(&s, bytes.NewReader(content), buf); err != nil {
					b.Fatal(err)
				}
			}
			b.ReportMetric(float64(len(content))*float64(b.N)/1e6/(cpuTime()-start).Seconds(), "MB/core-s")
		})
	}
}

// cpuTime returns the CPU time used by this process, which does not depend on other load on the machine.
func cpuTime() time.Duration {
	var u syscall.Rusage
	if syscall.Getrusage(syscall.RUSAGE_SELF, &u) != nil {
		return 0
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
