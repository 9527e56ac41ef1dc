package wire

import (
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// runTolerant plays input to a tolerant connection, and returns the reply codes and the accepted contents.
func runTolerant(t *testing.T, input string, step int) (replies string, contents []string) {
	b := &recorder{}
	conn := &scripted{in: []byte(input), step: step}
	c := NewConn(t.Context(), conn, testOptions(b))
	c.TolerateMalformedCommands()
	c.RepairContent()
	c.Serve()
	for _, m := range b.all() {
		contents = append(contents, m.content)
	}
	return codes(conn.out.String()), contents
}

func TestStrayCRAndNULAreRepaired(t *testing.T) {
	const data, accepted, evil = begin4 + "DATA\r\n", opened + "354 250/2.0.0", "MAIL FROM:<evil@x>\r\n"
	for _, d := range []dialogue{
		{"CR CR LF in the content", data + "a\r\r\n\r\r\nb\r\r\r\n.\r\n", accepted, []string{"a\r\n\r\nb\r\n"}},
		{"CR CR LF everywhere", strings.ReplaceAll(data+"a\r\n..\r\n.\r\n"+another, "\r", "\r\r"), accepted + second, []string{"a\r\n.\r\n", "second\r\n"}},
		{"NUL after commands", strings.ReplaceAll(data, "\r", "\x00\r") + "a\x00b\r\n.\r\n", accepted, []string{"ab\r\n"}},
		{"CR . CR", data + "a\r.\r" + evil + ".\r\n", accepted, []string{"a . " + evil}},
		{"CR . CR LF", data + "a\r.\r\n" + evil + ".\r\n", accepted, []string{"a .\r\n" + evil}},
		{". CR CR LF from others", data + "a\r\n.\r\r\n" + evil + ".\r\n", accepted, []string{"a\r\n\r\n" + evil}},
		{"NUL . CR LF", data + "a\r\n\x00.\r\n" + evil + ".\r\n", accepted, []string{"a\r\n.\r\n" + evil}},
		{". NUL CR LF", data + "a\r\n.\x00\r\n" + evil + ".\r\n", accepted, []string{"a\r\n\r\n" + evil}},
		{"CR NUL LF . CR LF", data + "a\r\x00\n.\r\n" + evil + ".\r\n", opened + "354 521/5.5.2", nil},
		{"LF . CR CR LF", begin4 + "DATA\r\r\na\n.\r\r\n" + evil + ".\r\n", opened + "354 521/5.5.2", nil},
		{"BDAT", begin4 + "BDAT 3\r\na\x00\rBDAT 4 LAST\r\n\r\nb\r", opened + "250/2.0.0 250/2.0.0", []string{"a\r\nb\r\n"}},
		{"binary BDAT", begin4 + "BDAT 48 LAST\r\n" + image + "\r\na\x00", opened + "250/2.0.0", []string{image + encoded + "YQA=\r\n"}},
		{"CR between commands", begin4 + "RCPT TO:<c@example.org>\rDATA\r\n", opened + "555/5.5.4", nil},
		{"parameters", begin4 + "RCPT TO:<c@example.org\r> NOTIFY=FAILURE,failure, ORCPT=rfc822;a=b@example.org\r\n", opened + "250/2.1.5", nil},
	} {
		for _, step := range []int{1, 2, 3, 7, 1 << 20} {
			replies, contents := runTolerant(t, d.input, step)
			if replies != d.replies || !cmp.Equal(contents, d.contents) {
				t.Errorf("%s, step %d: got %s and %q, want %s and %q", d.name, step, replies, contents, d.replies, d.contents)
			}
		}
	}
}

// Every short sequence of line endings, dots and NULs ends where it would for a strict connection, and is either
// rejected for a bare LF or stored without bare CR, bare LF and NUL.
func TestRepairNeverMovesTheEndOfContent(t *testing.T) {
	bareLF, lineEnd := regexp.MustCompile(`(^|[^\r])\n`), regexp.MustCompile(`\r+\n`)
	texts := []string{""}
	for i := 0; len(texts[i]) < 6; i++ {
		for _, c := range "\r\n.\x00a" {
			texts = append(texts, texts[i]+string(c))
		}
	}
	for i, text := range texts {
		raw, _, _ := strings.Cut("\r\n"+text+"\r\n.\r\n", "\r\n.\r\n")
		raw += "\r\n"
		var want []string
		if !bareLF.MatchString(raw) {
			s := strings.ReplaceAll(strings.ReplaceAll(raw, "\r\n.", "\r\n")[2:], "\x00", "")
			s = strings.ReplaceAll(lineEnd.ReplaceAllString(s, "\n"), "\r", " ")
			want = []string{strings.ReplaceAll(s, "\n", "\r\n")}
		}
		if _, got := runTolerant(t, begin4+"DATA\r\n"+text+"\r\n.\r\n", []int{1, 1 << 20}[i%2]); !cmp.Equal(got, want) {
			t.Fatalf("%q is stored as %q, want %q", text, got, want)
		}
	}
}
