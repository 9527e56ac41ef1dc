package wire

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// image is the header of a binary message, and encoded what its encoding adds.
const (
	image   = "MIME-Version: 1.0\r\nContent-Type: image/png\r\n"
	encoded = "Content-Transfer-Encoding: base64\r\n\r\n"
)

func TestBareLFIsNormalized(t *testing.T) {
	old := func(s string) string { return strings.ReplaceAll(s, "\r\n", "\n") }
	for _, d := range []dialogue{
		{
			"LF everywhere", old(begin4 + "DATA\r\nSubject: x\r\n\r\n..a\r\n.\r\n" + another),
			opened + "354 250/2.0.0" + second, []string{"Subject: x\r\n\r\n.a\r\n", "second\r\n"},
		},
		{
			"LF in the content", begin4 + "DATA\r\nSubject: x\n\na\nb\r\n.\r\n" + another,
			opened + "354 250/2.0.0" + second, []string{"Subject: x\r\n\r\na\r\nb\r\n", "second\r\n"},
		},
		{"dots behind LF", begin4 + "DATA\r\na\n..b\n...\n.\r\n\r\n.\r\nQUIT\r\n", opened + "354 250/2.0.0 221/2.0.0", []string{"a\r\n.b\r\n..\r\n.\r\n\r\n"}},
		{
			"LF . LF from others", begin4 + "DATA\r\na\n.\nMAIL FROM:<evil@x>\r\n.\r\nQUIT\r\n",
			opened + "354 250/2.0.0 221/2.0.0", []string{"a\r\n.\r\nMAIL FROM:<evil@x>\r\n"},
		},
		{
			"LF . CR LF from others", begin4 + "DATA\r\na\n.\r\nMAIL FROM:<evil@x>\r\n.\r\nQUIT\r\n",
			opened + "354 250/2.0.0 221/2.0.0", []string{"a\r\n.\r\nMAIL FROM:<evil@x>\r\n"},
		},
		{
			"CR LF . LF from others", begin4 + "DATA\r\na\r\n.\nMAIL FROM:<evil@x>\r\n.\r\nQUIT\r\n",
			opened + "354 250/2.0.0 221/2.0.0", []string{"a\r\n.\r\nMAIL FROM:<evil@x>\r\n"},
		},
		{"CR alone", begin4 + "DATA\r\na\rb\n\r\n.\r\nQUIT\r\n", opened + "354 250/2.0.0 221/2.0.0", []string{"a b\r\n\r\n"}},
		{"binary", begin4 + "DATA\r\n" + image + "\r\na\n.b\n.\n\x00\r\n.\r\n", opened + "354 250/2.0.0", []string{image + encoded + "YQouYgouCgANCg==\r\n"}},
		{
			"binary with an ambiguous dot",
			begin4 + "DATA\r\n" + image + "\r\na\n..b\r\n.\r\n" + another, opened + "354 550/5.6.0" + second, []string{"second\r\n"},
		},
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

// If a client's commands end with CRLF, no sequence of line endings and dots but CRLF "." CRLF ends its content.
func TestBareLFNeverMovesTheEndOfContent(t *testing.T) {
	texts := []string{""}
	for i := 0; len(texts[i]) < 6; i++ {
		for _, c := range "\r\n.a" {
			texts = append(texts, texts[i]+string(c))
		}
	}
	for i, text := range texts {
		if strings.Contains("\r\n"+text+"\r\n", "\r\n.\r\n") {
			continue
		}
		b := &recorder{}
		conn := &scripted{in: []byte(begin4 + "DATA\r\n" + text + "\r\nend\r\n.\r\n"), step: []int{1, 1 << 20}[i%2]}
		c := NewConn(t.Context(), conn, testOptions(b))
		c.AllowBareLF()
		c.Serve()
		if all := b.all(); len(all) != 1 || !strings.HasSuffix(all[0].content, "\r\nend\r\n") {
			t.Fatalf("%q is stored as %+v, want one message up to its end", text, all)
		}
	}
}
