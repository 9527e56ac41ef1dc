package outgoing

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"mime"
	"mime/multipart"
	"net/mail"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/emersion/go-message"
	_ "github.com/emersion/go-message/charset"
)

// converted returns text after conversion, and whether a conversion was needed.
func converted(t *testing.T, text string, w ConversionRequirements) (string, bool, error) {
	t.Helper()
	s, err := ScanContent(iotest.DataErrReader(strings.NewReader(text)))
	if err != nil {
		return "", false, err
	}
	p, err := s.Plan(w)
	if p == nil || err != nil {
		return text, false, err
	}
	got, err := io.ReadAll(p.Reader(iotest.DataErrReader(iotest.OneByteReader(strings.NewReader(text)))))
	if err != nil {
		t.Fatal(err)
	}
	if again, err := io.ReadAll(p.Reader(strings.NewReader(text))); err != nil || !bytes.Equal(again, got) {
		t.Errorf("output depends on the read size (error %v):\nbytewise: %q\nat once:  %q", err, got, again)
	}
	if int64(len(got)) > p.Size()+p.Size()/10+500 {
		t.Errorf("Size() = %d, but the converted message has %d octets", p.Size(), len(got))
	}
	return string(got), true, nil
}

func crlf(s string) string { return strings.ReplaceAll(s, "\n", "\r\n") }

func TestConversions(t *testing.T) {
	long, word := strings.Repeat("x", 1500), strings.Repeat("word ", 300)
	for name, c := range map[string]struct {
		want     ConversionRequirements
		in, out  string
		is       error
		contains bool
		same     bool // a plan is made, but the output equals the input
	}{
		"nothing to do": {want: ConversionRequirements{SevenBit: true, Lines: true}, in: "Subject: x\n\nhi\n", out: "Subject: x\n\nhi\n"},
		"taken":         {want: ConversionRequirements{}, in: "Subject: x\n\nhü" + long + "\n", out: "Subject: x\n\nhü" + long + "\n"},
		"no MIME": {
			want: ConversionRequirements{SevenBit: true}, in: "Subject: x\n\nhü = a \n.\n",
			out: "Subject: x\nMIME-Version: 1.0\nContent-Type: text/plain; charset=unknown-8bit\nContent-Transfer-Encoding: quoted-printable\n\nh=C3=BC =3D a=20\n.\n",
		},
		"text": {
			want: ConversionRequirements{SevenBit: true}, in: "MIME-Version: 1.0\nContent-Type: text/plain; charset=utf-8\nContent-Transfer-Encoding:\n 8bit\nX: y\n\nü\n\nend",
			out: "MIME-Version: 1.0\nContent-Type: text/plain; charset=utf-8\nContent-Transfer-Encoding: quoted-printable\nX: y\n\n=C3=BC\n\nend",
		},
		"no text": {
			want: ConversionRequirements{SevenBit: true}, in: "MIME-Version: 1.0\nContent-Type: application/x\n\nü\n",
			out: "MIME-Version: 1.0\nContent-Type: application/x\nContent-Transfer-Encoding: base64\n\nw7wNCg==\n",
		},
		"parts": {
			want: ConversionRequirements{SevenBit: true},
			in: "MIME-Version: 1.0\nContent-Transfer-Encoding: 8bit\nContent-Type: multipart/mixed; boundary=\"b b\"\n\npré\n--b b\n\nplain\n" +
				"--b b\nContent-Type: text/html\nContent-Transfer-Encoding: 8bit\n\nü\n\n--b b  \nContent-Type: image/x\n\nüü\n--b b--\nafter é\n",
			out: "MIME-Version: 1.0\nContent-Transfer-Encoding: 7bit\nContent-Type: multipart/mixed; boundary=\"b b\"\n\npr??\n--b b\n\nplain\n" +
				"--b b\nContent-Type: text/html\nContent-Transfer-Encoding: quoted-printable\n\n=C3=BC\n\n--b b  \nContent-Type: image/x\nContent-Transfer-Encoding: base64\n\nw7zDvA==\n--b b--\nafter ??\n",
		},
		"message within": {
			want: ConversionRequirements{SevenBit: true},
			in: "MIME-Version: 1.0\nContent-Type: multipart/digest; boundary=a\n\n--a\n\nSubject: inner\n\nü\n--a\nContent-Type: message/rfc822\nContent-Transfer-Encoding: 8bit\n\n" +
				"MIME-Version: 1.0\nContent-Type: multipart/mixed; boundary=c\n\n--c\n\nö\n--a--\n",
			out: "MIME-Version: 1.0\nContent-Type: multipart/digest; boundary=a\n\n--a\n\nSubject: inner\nMIME-Version: 1.0\nContent-Type: text/plain; charset=unknown-8bit\nContent-Transfer-Encoding: quoted-printable\n\n=C3=BC\n" +
				"--a\nContent-Type: message/rfc822\nContent-Transfer-Encoding: 7bit\n\nMIME-Version: 1.0\nContent-Type: multipart/mixed; boundary=c\n\n--c\nContent-Transfer-Encoding: quoted-printable\n\n=C3=B6\n--a--\n",
		},
		"header within": {
			want: ConversionRequirements{SevenBit: true},
			in: "Subject: für\nMIME-Version: 1.0\nContent-Type: message/rfc822\nContent-Transfer-Encoding: 8bit\n\nFrom: \"Jörg\n Müller\" <j@a.example>\nTo: x\n" +
				"Subject: one größer über all\nX: \xfc\n\nplain\n",
			out: "Subject: für\nMIME-Version: 1.0\nContent-Type: message/rfc822\nContent-Transfer-Encoding: 7bit\n\nFrom: =?utf-8?q?J=C3=B6rg_M=C3=BCller?= <j@a.example>\nTo: x\n" +
				"Subject: one =?utf-8?q?gr=C3=B6=C3=9Fer_=C3=BCber?= all\nX: =?unknown-8bit?q?=FC?=\n\nplain\n",
		},
		"signed header within": {
			want: ConversionRequirements{SevenBit: true}, is: errSignedPart,
			in: "Content-Type: multipart/signed; boundary=a\n\n--a\nX: ü\n\nx\n--a--\n",
		},
		"signed": {
			want: ConversionRequirements{SevenBit: true}, is: errSignedPart,
			in: "MIME-Version: 1.0\nContent-Type: multipart/signed; boundary=a\n\n--a\nContent-Type: text/plain\nContent-Transfer-Encoding: 8bit\n\nü\n--a--\n",
		},
		"signed, elsewhere": {
			want: ConversionRequirements{SevenBit: true},
			in:   "MIME-Version: 1.0\nContent-Type: multipart/mixed; boundary=o\n\n--o\nContent-Type: multipart/signed; boundary=a\n\n--a\n\nx\n--a--\n--o\n\nü\n--o--\n",
			out:  "MIME-Version: 1.0\nContent-Type: multipart/mixed; boundary=o\n\n--o\nContent-Type: multipart/signed; boundary=a\n\n--a\n\nx\n--a--\n--o\nContent-Transfer-Encoding: quoted-printable\n\n=C3=BC\n--o--\n",
		},
		"signed, around": {
			want: ConversionRequirements{SevenBit: true},
			in:   "MIME-Version: 1.0\nContent-Type: multipart/signed; boundary=a\n\nfür\n--a\nContent-Type: multipart/mixed; boundary=b\n\n--b\n\nx\n--b--\ny\n--a\nContent-Type: application/pgp-signature; name=ü.asc\n\nz\n--a--\nfür\n",
			out:  "MIME-Version: 1.0\nContent-Type: multipart/signed; boundary=a\n\nf??r\n--a\nContent-Type: multipart/mixed; boundary=b\n\n--b\n\nx\n--b--\ny\n--a\nContent-Type: application/pgp-signature; name*=utf-8''%C3%BC.asc\n\nz\n--a--\nf??r\n",
		},
		"signed, epilogue within": {
			want: ConversionRequirements{SevenBit: true}, is: errSignedPart,
			in: "Content-Type: multipart/signed; boundary=a\n\n--a\nContent-Type: multipart/mixed; boundary=b\n\n--b\n\nx\n--b--\nü\n--a--\n",
		},
		"signed, long": {
			want: ConversionRequirements{Lines: true},
			in:   "MIME-Version: 1.0\nContent-Type: multipart/signed; boundary=a\n\n--a\nX: " + word + "\n\n" + long + "\n--a--\n",
			out:  "MIME-Version: 1.0\nContent-Type: multipart/signed; boundary=a\n\n--a\nX: " + word + "\n\n" + long + "\n--a--\n", same: true,
		},
		"encrypted": {
			want: ConversionRequirements{SevenBit: true},
			in:   "Content-Type: multipart/encrypted; boundary=a\n\n--a\nContent-Type: application/octet-stream\nContent-Transfer-Encoding: binary\n\nü\n--a--\n",
			out:  "Content-Type: multipart/encrypted; boundary=a\n\n--a\nContent-Type: application/octet-stream\nContent-Transfer-Encoding: base64\n\nw7w=\n--a--\n",
		},
		"not what it says": {
			want: ConversionRequirements{SevenBit: true}, in: "Content-Type: multipart/mixed; boundary=a\nContent-Transfer-Encoding: quoted-printable\n\n--a\nContent-Transfer-Encoding: base64\n\nQUJD\nü\n--a\nContent-Transfer-Encoding: Quoted-Printable\n\na=3Dü\n--a--\n",
			out: "Content-Type: multipart/mixed; boundary=a\nContent-Transfer-Encoding: quoted-printable\n\n--a\nContent-Transfer-Encoding: base64\n\nQUJD\n??\n--a\nContent-Transfer-Encoding: Quoted-Printable\n\na=3D=C3=BC\n--a--\n",
		},
		"encoding twice": {
			want: ConversionRequirements{SevenBit: true}, in: "MIME-Version: 1.0\nContent-Transfer-Encoding: 8bit\nX: y\nContent-Transfer-Encoding: 8bit\n\nü\n",
			out: "MIME-Version: 1.0\nContent-Transfer-Encoding: quoted-printable\nX: y\n\n=C3=BC\n",
		},
		"other encoding": {want: ConversionRequirements{SevenBit: true}, is: errNotReencodable, in: "Content-Transfer-Encoding: x-yenc\n\nü\n"},
		"no boundary":    {want: ConversionRequirements{SevenBit: true}, is: errNotReencodable, in: "Content-Type: multipart/mixed\n\n--a\n\nü\n--a--\n"},
		"own header": {
			want: ConversionRequirements{SevenBit: true, Header: true},
			in:   "From: Jörg <j@a.example>\nContent-Type: application/x; name=\"ü.x\"\nContent-Transfer-Encoding: base64\n\nQUJD\n",
			out:  "From: =?utf-8?q?J=C3=B6rg?= <j@a.example>\nContent-Type: application/x; name*=utf-8''%C3%BC.x\nContent-Transfer-Encoding: base64\n\nQUJD\n",
		},
		"report": {
			want: ConversionRequirements{SevenBit: true},
			in: "Content-Type: multipart/report; boundary=a; report-type=delivery-status\n\n--a\nContent-Type: message/delivery-status\nContent-Transfer-Encoding: 8bit\n\nReporting-MTA: dns; x\n\n" +
				"Final-Recipient: rfc822; jörg@a.example\nDiagnostic-Code: smtp; 550 keine\n Grüße\n--a\nContent-Type: message/global-headers\n\nTo: ü@a\n--a--\n",
			out: "Content-Type: multipart/report; boundary=a; report-type=delivery-status\n\n--a\nContent-Type: message/delivery-status\nContent-Transfer-Encoding: 7bit\n\nReporting-MTA: dns; x\n\n" +
				"Final-Recipient: utf-8; j\\x{F6}rg@a.example\nDiagnostic-Code: smtp; 550 keine =?utf-8?q?Gr=C3=BC=C3=9Fe?=\n--a\nContent-Type: message/global-headers\nContent-Transfer-Encoding: quoted-printable\n\nTo: =C3=BC@a\n--a--\n",
		},
		"piece of a message": {want: ConversionRequirements{SevenBit: true}, is: errNotReencodable, in: "Content-Type: message/partial; id=a; number=1\n\nü\n"},
		"no end": {
			want: ConversionRequirements{SevenBit: true}, in: "Content-Type: multipart/mixed; boundary=\"=a=\" (x)\n\n--=a=\n\nü\n--=a=\n--=a=\n\n\nü",
			out: "Content-Type: multipart/mixed; boundary=\"=a=\" (x)\n\n--=a=\nContent-Transfer-Encoding: quoted-printable\n\n=C3=BC\n--=a=\n--=a=\nContent-Transfer-Encoding: quoted-printable\n\n\n=C3=BC",
		},
		"long line": {
			want: ConversionRequirements{Lines: true}, in: "MIME-Version: 1.0\n\n" + long + "\nü\n",
			out: "Content-Transfer-Encoding: quoted-printable\n\nxxx", contains: true,
		},
		"long line, kept": {
			want: ConversionRequirements{SevenBit: true}, in: "MIME-Version: 1.0\n\n" + long + "\n", out: "MIME-Version: 1.0\n\n" + long + "\n",
		},
		"long header": {
			want: ConversionRequirements{Lines: true}, in: "Subject: " + word + "\n\nhi\n",
			out: "Subject: " + word[:984] + "\n" + word[984:] + "\n\nhi\n",
		},
		"long word": {
			want: ConversionRequirements{Lines: true}, in: "Subject: " + long + "\n\nhi\n", out: "Subject:\n " + long[:997] + "\n " + long[997:] + "\n\nhi\n",
		},
		"long list": {
			want: ConversionRequirements{Lines: true}, in: "To:" + strings.Repeat("a@b.example,", 100) + "\n\nhi\n",
			out: "To:" + strings.Repeat("a@b.example,", 82) + "\n " + strings.Repeat("a@b.example,", 18) + "\n\nhi\n",
		},
		"long ASCII": {
			want: ConversionRequirements{Lines: true}, in: "\n" + long + "\n",
			out: "MIME-Version: 1.0\nContent-Transfer-Encoding: quoted-printable\n\nxxx", contains: true,
		},
		"long base64": {
			want: ConversionRequirements{Lines: true}, in: "Content-Transfer-Encoding: base64\n\n" + strings.Repeat("QUJD", 300) + "\n",
			out: "\n" + strings.Repeat("QUJD", 300)[:75] + "\nDQUJD", contains: true,
		},
		"long quoted": {
			want: ConversionRequirements{Lines: true}, in: "Content-Transfer-Encoding: quoted-printable\n\n" + strings.Repeat("=C3=BC", 300) + "\n",
			out: "=BC=\n=C3", contains: true,
		},
	} {
		t.Run(name, func(t *testing.T) {
			got, changed, err := converted(t, crlf(c.in), c.want)
			if !errors.Is(err, c.is) {
				t.Fatalf("conversion error = %v, want %v", err, c.is)
			}
			if err != nil {
				return
			}
			switch {
			case c.contains && !strings.Contains(got, crlf(c.out)), !c.contains && got != crlf(c.out):
				t.Errorf("got\n%s\nwant\n%s", got, crlf(c.out))
			case changed == (c.in == c.out) && !c.same:
				t.Errorf("conversion needed = %v, want %v", changed, !changed)
			}
		})
	}
}

// leaves returns the decoded bodies of a message, as parsed by go-message.
func leaves(t *testing.T, text string) []string {
	t.Helper()
	m, err := message.Read(strings.NewReader(text))
	if err != nil && !message.IsUnknownCharset(err) {
		return nil
	}
	var list []string
	_ = m.Walk(func(_ []int, e *message.Entity, _ error) error {
		if e == nil || e.MultipartReader() != nil {
			return nil
		}
		body, err := io.ReadAll(e.Body)
		if err != nil {
			list = append(list, "cannot be read")
			return nil
		}
		list = append(list, string(body))
		return nil
	})
	return list
}

// Independent parsers must decode the same parts before and after, and the result must be 7-bit with short
// lines.
func TestConversionPreservesDecodedContent(t *testing.T) {
	text := "MIME-Version: 1.0\nContent-Type: multipart/mixed; boundary=o\n\n"
	for i, kind := range []string{"text/plain; charset=utf-8", "text/html; charset=utf-8", "application/x", "image/y"} {
		for j, body := range []string{"", "a", "ü", "\n", "ü\n", strings.Repeat("ü ", 2000), strings.Repeat("= \t\n", 500) + "ü", "From ü\n.\n..\n"} {
			text += fmt.Sprintf("--o\nContent-Type: %s\nX: %d %d\n\n%s\n", kind, i, j, body)
		}
	}
	text = crlf(text + "--o--\n")
	got, changed, err := converted(t, text, ConversionRequirements{SevenBit: true, Lines: true})
	if err != nil || !changed {
		t.Fatalf("conversion: changed = %v, error %v, want a change and no error", changed, err)
	}
	before, is := leaves(t, text), leaves(t, got)
	if len(before) != 32 || len(is) != len(before) {
		t.Fatalf("got %d parts before conversion and %d after, want 32 each", len(before), len(is))
	}
	for i := range before {
		if before[i] != is[i] {
			t.Errorf("part %d was %q and is %q", i, before[i], is[i])
		}
	}
	fits(t, got)
	m, err := mail.ReadMessage(strings.NewReader(got))
	if err != nil {
		t.Fatal(err)
	}
	_, params, err := mime.ParseMediaType(m.Header.Get("Content-Type"))
	if err != nil {
		t.Fatal(err)
	}
	for r, n := multipart.NewReader(m.Body, params["boundary"]), 0; ; n++ {
		if _, err := r.NextRawPart(); errors.Is(err, io.EOF) && n == len(before) {
			break
		} else if err != nil {
			t.Fatal(err)
		}
	}
}

func fits(t *testing.T, text string) {
	t.Helper()
	for line := range strings.Lines(text) {
		if len(strings.TrimRight(line, "\r\n")) > maxLineOctets || !strings.HasSuffix(line, "\r\n") {
			t.Errorf("got a line of %d octets ending in %q, want at most MaxLine and CRLF", len(line), line[max(0, len(line)-4):])
		}
		if strings.ContainsFunc(line, func(r rune) bool { return r >= 0x80 }) {
			t.Errorf("line %q is not ASCII", line)
		}
	}
}

func TestTooComplexMessageFailsOnlyIfConversionIsNeeded(t *testing.T) {
	deep := ""
	for i := range maxDepth + 2 {
		deep += fmt.Sprintf("Content-Type: multipart/mixed; boundary=b%d\n\n--b%d\n", i, i)
	}
	for name, text := range map[string]string{
		"header": "X: " + strings.Repeat("y\n ", maxPartHeaderBytes/2),
		"depth":  deep + "\n\n",
		"parts":  "Content-Type: multipart/mixed; boundary=b\n\n" + strings.Repeat("--b\n\nx\n", maxParts+1),
	} {
		for _, c := range []struct {
			more string
			want ConversionRequirements
			is   error
		}{
			{"x", ConversionRequirements{SevenBit: true, Lines: true}, nil},
			{"ü", ConversionRequirements{Lines: true}, nil},
			{"ü", ConversionRequirements{SevenBit: true}, errTooComplex},
			{strings.Repeat("x", maxLineOctets), ConversionRequirements{SevenBit: true, Lines: true}, nil},
			{strings.Repeat("x", maxLineOctets+1), ConversionRequirements{SevenBit: true}, nil},
			{strings.Repeat("x", maxLineOctets+1), ConversionRequirements{Lines: true}, errTooComplex},
		} {
			s, err := ScanContent(strings.NewReader(crlf(text + "\n" + c.more + "\n")))
			if err != nil {
				t.Fatal(err)
			}
			if p, err := s.Plan(c.want); p != nil || !errors.Is(err, c.is) {
				t.Errorf("%s, %.20q: Plan(%+v) = %v, %v, want nil, %v", name, c.more, c.want, p, err, c.is)
			}
		}
	}
	boom := errors.New("boom")
	if _, err := ScanContent(io.MultiReader(strings.NewReader("a: b\r\n\r\nx"), iotest.ErrReader(boom))); !errors.Is(err, boom) {
		t.Errorf("Inspect() with a failing reader = %v, want the reader's error", err)
	}
}

// FuzzConversion checks that the bodies of a converted message have no 8-bit content and no overlong lines.
func FuzzConversion(f *testing.F) {
	f.Add("Content-Type: multipart/mixed; boundary=a\n\n--a\n\nü\n--a--\n")
	f.Add("Content-Transfer-Encoding: quoted-printable\n\n=C3\n" + strings.Repeat("=AA", 400))
	f.Add("Subject: x\n\nü")
	f.Fuzz(func(t *testing.T, text string) {
		text = strings.ReplaceAll(strings.ReplaceAll(text, "\r", ""), "\n", "\r\n")
		got, changed, err := converted(t, text, ConversionRequirements{SevenBit: true, Lines: true})
		if err != nil || !changed {
			return
		}
		s, err := ScanContent(strings.NewReader(got))
		if err != nil {
			t.Fatal(err)
		}
		for i := range s.parts {
			if s.parts[i].eightBit || s.parts[i].long {
				t.Errorf("part %d still has 8-bit content or long lines: %q, converted from %q", i, got, text)
			}
		}
	})
}
