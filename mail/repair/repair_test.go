package repair

import (
	"bytes"
	"encoding/base64"
	"errors"
	"io"
	"math/rand/v2"
	"regexp"
	"strings"
	"testing"
	"testing/iotest"
)

var pool Pool

// repaired returns the repaired form of text, which must be well formed and independent of how it is read.
func repaired(t *testing.T, text string, o Options) (string, error) {
	t.Helper()
	out, err := io.ReadAll(pool.NewReader(strings.NewReader(text), o))
	for _, wrap := range []func(io.Reader) io.Reader{iotest.OneByteReader, iotest.DataErrReader} {
		other, otherErr := io.ReadAll(wrap(pool.NewReader(wrap(strings.NewReader(text)), o)))
		if otherErr != err || (err == nil && !bytes.Equal(other, out)) {
			t.Fatalf("%.300q became %.300q, %v, but with other reads %.300q, %v", text, out, err, other, otherErr)
		}
	}
	if err == nil && (!isWellFormed(out) || (len(out) > 0 && !bytes.HasSuffix(out, []byte(crlf)))) {
		t.Fatalf("%.300q became %.300q, which is not well formed", text, out)
	}
	return string(out), err
}

// attach returns a message with an attachment inside an embedded message, whose own lines end with eol.
func attach(fields, data, eol string) string {
	before := "MIME-Version: 1.0\nContent-Type: multipart/mixed; boundary=a\n\n--a\n\ntext\n--a\nContent-Type: message/rfc822\n\n" +
		"Content-Type: multipart/mixed;\n boundary=\"b:\"\n\n--b:\n" + fields + "\n\n"
	return strings.ReplaceAll(before, "\n", eol) + data + strings.ReplaceAll("\n--b:--\n--a--\n", "\n", eol)
}

func TestDataKeepsItsBytes(t *testing.T) {
	noise := make([]byte, 70_000)
	_, _ = rand.NewChaCha8([32]byte{}).Read(noise)
	const utf16 = "n\x00a\x00m\x00e\x00;\x004\x002\x00\r\x00\n\x00"
	encodedPart := regexp.MustCompile(`(?s)Content-Transfer-Encoding: base64\r\n\r\n(.*?)\r\n(--b:--\r\n--a--\r\n)?$`)
	for name, c := range map[string]struct{ fields, data string }{
		"archive":            {"Content-Type: application/zip\nContent-Transfer-Encoding: binary", string(noise)},
		"line endings":       {"Content-Type: application/pdf", "%PDF\n--b\r1 0 obj\r\n--b:-\n\r"},
		"late NUL":           {"Content-Type: image/x", strings.Repeat("line\r\n", maxBufferedBytes/4) + "\x00"},
		"UTF-16":             {"Content-Type: text/csv; charset=UTF-16LE\nContent-Transfer-Encoding: 8bit", "a\x00"},
		"byte order mark":    {"Content-Type: application/xml", "\xff\xfe" + utf16},
		"undeclared UTF-16":  {"Subject: x", utf16},
		"undeclared archive": {"Content-Type: text/plain", string(noise[:2000])},
		"declared binary":    {"Content-Transfer-Encoding: binary", "a\nb\x00"},
	} {
		for _, eol := range []string{"\r\n", "\n"} {
			for _, text := range []string{attach(c.fields, c.data, eol), strings.ReplaceAll(c.fields+"\n\n", "\n", eol) + c.data} {
				out, err := repaired(t, text, Options{})
				m := encodedPart.FindStringSubmatch(out)
				if err != nil || m == nil || strings.Count(out, "Content-Transfer-Encoding") != 1 || !strings.Contains(out, "MIME-Version") {
					t.Fatalf("%s: got %.400q, %v; want a base64 part", name, out, err)
				}
				if data, err := base64.StdEncoding.DecodeString(m[1]); string(data) != c.data {
					t.Errorf("%s with %q: the part is %.80q, %v; want %.80q", name, eol, data, err, c.data)
				}
			}
		}
	}
}

func TestTextIsRepaired(t *testing.T) {
	for _, c := range []struct{ fields, data, want string }{
		{"Content-Type: text/plain", "a\x00b\rc\nd\r\r\n-- \ne", "ab c\r\nd\r\n-- \r\ne"},
		{"Content-Type: text/plain", "crash" + strings.Repeat("\x00", 600) + "\x1b[1mboot", "crash\x1b[1mboot"},
		{"Content-Type: text/html\nContent-Transfer-Encoding: binary", "a\nb", "a\r\nb"},
		{"Content-Type: application/ld+json", "{\n}\x00", "{\r\n}"},
		{"Content-Type: image/png\nContent-Transfer-Encoding: base64", "YQ==\n\x00", "YQ==\r\n"},
		{"Content-Type: application/octet-stream", "well\r\nformed\xff", "well\r\nformed\xff"},
		{"DKIM-Signature: v=1\nContent-Type: application/octet-stream", "a\nb", "a\r\nb"},
	} {
		for _, eol := range []string{"\r\n", "\n", "\r\r\n"} {
			got, err := repaired(t, attach(c.fields, c.data, eol), Options{})
			if want := attach(c.fields, c.want, "\r\n"); got != want || err != nil {
				t.Errorf("got %q, %v; want %q", got, err, want)
			}
		}
	}
}

func TestDataThatCannotBeEncodedIsRefused(t *testing.T) {
	for name, text := range map[string]string{
		"signed":           strings.Replace(attach("Content-Type: image/png", "a\x00", "\r\n"), "mixed", "signed", 1),
		"DKIM":             "DKIM-Signature: v=1\r\n" + attach("Content-Type: text/plain; charset=utf-16", "a\x00", "\r\n"),
		"quoted-printable": attach("Content-Type: image/png\nContent-Transfer-Encoding: quoted-printable", "a\x00", "\r\n"),
		"ambiguous dot":    attach("Content-Type: image/png", "a\x00\n..b", "\r\n"),
		"too deep": strings.Repeat("Content-Type: multipart/mixed; boundary=a\r\n\r\n--a\r\n", maxDepth) +
			"Content-Type: multipart/mixed; boundary=b\r\n\r\n--b\r\n\r\na\x00",
	} {
		if out, err := repaired(t, text, Options{StuffedAfterLF: true}); !errors.Is(err, ErrBinary) {
			t.Errorf("%s: got %.300q, %v; want ErrBinary", name, out, err)
		}
	}
}

func TestErrorDoesNotEndContent(t *testing.T) {
	text := attach("Content-Type: image/png", "a\x00", "\n")
	for n := range len(text) + 1 {
		src := io.MultiReader(strings.NewReader(text[:n]), iotest.ErrReader(io.ErrUnexpectedEOF))
		if _, err := io.ReadAll(pool.NewReader(src, Options{})); err != io.ErrUnexpectedEOF {
			t.Fatalf("after %q: error = %v, want that of the source", text[:n], err)
		}
	}
}

// Whatever the structure, the output is well formed, and well-formed input is unchanged.
func TestRandomStructures(t *testing.T) {
	pieces := []string{
		"\r\n", "\r\n", "\r\n\r\n", "--a\r\n", "--a--\r\n", "--", "a", ".", " ", "Content-Type: image/png\r\n", "Content-Type: message/rfc822\r\n",
		"Content-Type: multipart/mixed; boundary=a\r\n", "\n", "\r", "\x00", "--a\n", "--a\r\r\n",
	}
	random := rand.New(rand.NewPCG(1, 2))
	for i := range 10_000 {
		text := pieces[11]
		for range random.IntN(30) {
			text += pieces[random.IntN(len(pieces)-i%2*5)]
		}
		text += "\r\n"
		out, err := repaired(t, text, Options{StuffedAfterLF: i%3 == 0, CREndsLine: i%5 == 0})
		if isWellFormed([]byte(text)) && (out != text || err != nil) {
			t.Fatalf("%q became %q, %v", text, out, err)
		}
	}
}

// FuzzReader checks that the output is well formed and does not depend on the size of reads.
func FuzzReader(f *testing.F) {
	f.Add("a\r\nb\n.\n.\r\n..\n", true)
	f.Add(attach("Content-Type: image/png", "a\x00", "\n"), false)
	f.Fuzz(func(t *testing.T, text string, stuffed bool) {
		_, _ = repaired(t, text, Options{StuffedAfterLF: stuffed})
	})
}
