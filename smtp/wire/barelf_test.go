package wire

import (
	"bytes"
	"io"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestBareLFIsNormalized(t *testing.T) {
	old := func(s string) string { return strings.ReplaceAll(s, "\r\n", "\n") }
	for _, d := range []dialogue{
		{"LF everywhere", old(begin4 + "DATA\r\nSubject: x\r\n\r\n..a\r\n.\r\n" + another), opened + "354 250/2.0.0" + second, []string{"Subject: x\r\n\r\n.a\r\n", "second\r\n"}},
		{"LF in the content", begin4 + "DATA\r\nSubject: x\n\na\nb\r\n.\r\n" + another, opened + "354 250/2.0.0" + second, []string{"Subject: x\r\n\r\na\r\nb\r\n", "second\r\n"}},
		{"dots behind LF", begin4 + "DATA\r\na\n..b\n...\n.\r\n\r\n.\r\nQUIT\r\n", opened + "354 250/2.0.0 221/2.0.0", []string{"a\r\n.b\r\n..\r\n.\r\n\r\n"}},
		{"LF . LF from others", begin4 + "DATA\r\na\n.\nMAIL FROM:<evil@x>\r\n.\r\nQUIT\r\n", opened + "354 250/2.0.0 221/2.0.0", []string{"a\r\n.\r\nMAIL FROM:<evil@x>\r\n"}},
		{"LF . CR LF from others", begin4 + "DATA\r\na\n.\r\nMAIL FROM:<evil@x>\r\n.\r\nQUIT\r\n", opened + "354 250/2.0.0 221/2.0.0", []string{"a\r\n.\r\nMAIL FROM:<evil@x>\r\n"}},
		{"CR LF . LF from others", begin4 + "DATA\r\na\r\n.\nMAIL FROM:<evil@x>\r\n.\r\nQUIT\r\n", opened + "354 250/2.0.0 221/2.0.0", []string{"a\r\n.\r\nMAIL FROM:<evil@x>\r\n"}},
		{"CR alone", begin4 + "DATA\r\na\rb\n\r\n.\r\nQUIT\r\n", opened + "354 550/5.5.2 221/2.0.0", nil},
		{"BDAT", begin4 + "BDAT 5 LAST\r\nabc\r\nQUIT\r\n", opened + "501/5.5.4", nil},
	} {
		t.Run(d.name, func(t *testing.T) {
			for _, step := range []int{1, 2, 3, 7, 1 << 20} {
				b := &recorder{}
				conn := &scripted{in: []byte(d.input), step: step}
				c := NewConn(t.Context(), conn, testOptions(b))
				c.AllowBareLF()
				c.Serve()
				if got := codes(conn.out.String()); got != d.replies {
					t.Errorf("step %d: got %s, want %s", step, got, d.replies)
				}
				var contents []string
				for _, m := range b.all() {
					contents = append(contents, m.content)
				}
				if diff := cmp.Diff(d.contents, contents); diff != "" {
					t.Errorf("step %d: contents differ (-want +got): %s", step, diff)
				}
			}
		})
	}
}

// The normalizer copies whole lines and the middle of a line at once, in place. That must not differ from taking each byte.
func TestNormalizerAgreesWithBytewiseNormalization(t *testing.T) {
	const alphabet = "\r\n.a"
	const length = 8
	for number := range 1 << (2 * length) {
		var text, want []byte
		var bytewise crlfNormalizer
		for i := range length {
			c := alphabet[number>>(2*i)&3]
			text = append(text, c)
			want = bytewise.appendByte(want, c)
		}
		for _, size := range []int{7, 2*length + 1} {
			normalizer := &crlfNormalizer{src: bytes.NewReader(text)}
			var got bytes.Buffer
			_, err := io.CopyBuffer(struct{ io.Writer }{&got}, normalizer, make([]byte, size))
			if err != nil || !bytes.Equal(got.Bytes(), want) {
				t.Fatalf("with a buffer of %d bytes, %q became %q, %v; want %q", size, text, got.Bytes(), err, want)
			}
		}
	}
}

// Longer texts have runs of CRLF lines between the bare LFs and dots, which reads split at any point.
func TestNormalizerAgreesOnRunsOfLines(t *testing.T) {
	pieces := []string{"\r\n", "\r\n", "text\r\n", ".\r\n", "..\r\n", "\n", "\r", ".", "a"}
	random := rand.New(rand.NewPCG(1, 2))
	for range 20_000 {
		var text, want []byte
		for range random.IntN(40) {
			text = append(text, pieces[random.IntN(len(pieces))]...)
		}
		var bytewise crlfNormalizer
		for _, c := range text {
			want = bytewise.appendByte(want, c)
		}
		size := 1 + random.IntN(200)
		normalizer := &crlfNormalizer{src: bytes.NewReader(text)}
		var got bytes.Buffer
		_, err := io.CopyBuffer(struct{ io.Writer }{&got}, normalizer, make([]byte, size))
		if err != nil || !bytes.Equal(got.Bytes(), want) {
			t.Fatalf("with a buffer of %d bytes, %q became %q, %v; want %q", size, text, got.Bytes(), err, want)
		}
	}
}

// FuzzMender checks that the output has no bare LF and does not depend on the read size.
func FuzzMender(f *testing.F) {
	f.Add("a\r\nb\n.\n.\r\n..\n", 3)
	f.Add("a\nb\n.\r\n", 1)
	f.Fuzz(func(t *testing.T, text string, bufSize int) {
		read := func(bufSize int) string {
			var b strings.Builder
			m := &crlfNormalizer{src: strings.NewReader(text)}
			p := make([]byte, bufSize)
			for {
				n, err := m.Read(p)
				b.Write(p[:n])
				if err != nil && n == 0 {
					return b.String()
				}
			}
		}
		all := read(4096)
		if strings.Count(all, "\n") != strings.Count(all, "\r\n") {
			t.Errorf("%q became %q, want no bare LF", text, all)
		}
		if got := read(1 + bufSize&15); got != all {
			t.Errorf("the output is %q, but with reads of %d bytes it is %q", all, 1+bufSize&15, got)
		}
	})
}
