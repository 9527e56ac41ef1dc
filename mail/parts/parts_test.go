package parts

import (
	"archive/zip"
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"mime/quotedprintable"
	"runtime"
	"slices"
	"strings"
	"testing"

	"quorumta/mail/header"
)

// lines converts LF line endings to CRLF.
func lines(text string) string { return strings.ReplaceAll(text, "\n", "\r\n") }

// zipped is an archive with files of those names.
func zipped(t testing.TB, names ...string) []byte {
	t.Helper()
	var b bytes.Buffer
	w := zip.NewWriter(&b)
	for _, name := range names {
		f, err := w.Create(name)
		if err == nil && !strings.HasSuffix(name, "/") {
			_, err = io.WriteString(f, "MZ")
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

// wrapped is base64 in lines.
func wrapped(b []byte) string {
	var out strings.Builder
	for line := range slices.Chunk([]byte(base64.StdEncoding.EncodeToString(b)), 76) {
		out.Write(line)
		out.WriteByte('\n')
	}
	return out.String()
}

// found returns the parts as "type|name|extension|size", and checks that the read size does not matter.
func found(t *testing.T, message string) []string {
	t.Helper()
	var all []string
	for _, piece := range []int{1 << 20, 1, 7} {
		s, err := Read(&inPieces{message, piece})
		if err != nil {
			t.Fatalf("%v\n%s", err, message)
		}
		var got []string
		for _, p := range s.Parts {
			got = append(got, fmt.Sprintf("%s|%s|%s|%d", p.Type, p.Name, p.Extension, p.Size))
		}
		if all != nil && !slices.Equal(got, all) {
			t.Errorf("parts with %d-byte reads:\n%q, want\n%q", piece, got, all)
		}
		all = got
	}
	return all
}

// inPieces is a reader that returns at most size bytes at a time.
type inPieces struct {
	text string
	size int
}

func (p *inPieces) Read(b []byte) (int, error) {
	if p.text == "" {
		return 0, io.EOF
	}
	n := copy(b[:min(len(b), p.size)], p.text)
	p.text = p.text[n:]
	return n, nil
}

// Messages are parsed as mail clients parse them, even if they violate the standards.
func TestParts(t *testing.T) {
	var quoted strings.Builder
	w := quotedprintable.NewWriter(&quoted)
	_, _ = w.Write([]byte("héllo = " + strings.Repeat("x", 100)))
	_ = w.Close()
	inner := "Subject: inner\nContent-Type: multipart/mixed; boundary=in\n\n--in\nContent-Type: text/plain; name=a.js\n\nx\n--in--\n"
	for name, test := range map[string]struct {
		message string
		want    []string
	}{
		"a text":          {"Subject: x\n\nhello\n", []string{"text/plain|||7"}},
		"no body":         {"Subject: x\n", []string{"text/plain|||0"}},
		"nothing":         {"", []string{"text/plain|||0"}},
		"quoted":          {"Content-Type: text/html\nContent-Transfer-Encoding: Quoted-Printable\n\n" + quoted.String(), []string{"text/html|||109"}},
		"base64, no end":  {"Content-Type: image/png; name=\"a b.PNG\"\nContent-Transfer-Encoding: base64\n\naGVs\nbG8", []string{"image/png|a b.PNG|png|5"}},
		"base64, several": {"Content-Transfer-Encoding: base64\n\naA==aA==\n", []string{"text/plain|||2"}},
		"parts": {
			"Content-Type: multipart/mixed; boundary=\"e d\"\n\nbefore\n--e d\n\none\n--e d \nContent-Disposition: attachment; filename=a.txt\n\ntwo\n--e d--\nbehind\n--e d\n",
			[]string{"text/plain|||3", "text/plain|a.txt|txt|3"},
		},
		"no last boundary":       {"Content-Type: multipart/mixed; boundary=e\n\n--e\n\none\n--e\nContent-Type: a/b", []string{"text/plain|||3", "a/b|||0"}},
		"a boundary in a header": {"Content-Type: multipart/mixed; boundary=e\n\n--e\nContent-Type: a/b\n--e--\n", []string{"a/b|||0"}},
		"an inner one is not ended": {
			"Content-Type: multipart/mixed; boundary=out\n\n--out\nContent-Type: multipart/alternative; boundary=outer\n\n--outer\n\n1\n--out\n\n22\n--out--\n",
			[]string{"text/plain|||1", "text/plain|||2"},
		},
		"a forwarded message": {
			"Content-Type: multipart/mixed; boundary=out\n\n--out\nContent-Type: message/rfc822\n\n" + inner + "\n--out\n\nx\n--out--\n",
			[]string{fmt.Sprintf("message/rfc822|||%d", len(lines(inner))), "text/plain|a.js|js|1", "text/plain|||1"},
		},
		"an encoded message": {
			"Content-Type: message/rfc822\nContent-Transfer-Encoding: base64\n\n" + wrapped([]byte(inner)),
			[]string{fmt.Sprintf("message/rfc822|||%d", len(inner)), "text/plain|a.js|js|1"},
		},
		"a digest":    {"Content-Type: multipart/digest; boundary=e\n\n--e\n\nSubject: x\n\nhi\n--e--\n", []string{"message/rfc822|||16", "text/plain|||2"}},
		"types twice": {"Content-Type: text/plain\nContent-Type: multipart/mixed; boundary=e\n\n--e\n\nx\n--e--\n", []string{"text/plain|||1"}},
		"two names": {
			"Content-Type: a/b; name=a.exe\nContent-Disposition: attachment; filename=a.txt\n\n", []string{"a/b|a.txt|txt|0", "a/b|a.exe|exe|0"},
		},
		"the same twice": {"Content-Type: a/b; name=\"?.exe\"\nContent-Disposition: attachment; filename=\"?.exe\"; filename*=utf-8''%C3%A9.exe\n\n", []string{"a/b|é.exe|exe|0"}},
	} {
		if got := found(t, lines(test.message)); !slices.Equal(got, test.want) {
			t.Errorf("%s: got\n%q, want\n%q", name, got, test.want)
		}
	}
}

// However a file name is encoded, its extension is the one that determines how it is opened.
func TestNames(t *testing.T) {
	for field, want := range map[string]string{
		`filename=a.exe`:                                         "a.exe|exe",
		`filename="a.EXE."`:                                      "a.EXE.|exe",
		`filename="a.exe. . "`:                                   "a.exe. . |exe",
		`filename*=utf-8''a.EXE%2E`:                              "a.EXE.|exe",
		`filename*=iso-8859-1'de'f%FCr.Js`:                       "für.Js|js",
		`filename*0*=utf-8''a%2E; filename*1="ex"; filename*2=e`: "a.exe|exe",
		`filename*1=xe; filename*0="a.e"`:                        "a.exe|exe",
		`filename="=?utf-8?B?YS5leGU=?="`:                        "a.exe|exe",
		`filename==?ISO-8859-1?Q?f=FCr_a.exe?=`:                  "für a.exe|exe",
		`filename="=?utf-8?Q?a=2E?= =?utf-8?Q?exe?="`:            "a.exe|exe",
		`filename=my invoice.exe`:                                "my invoice.exe|exe",
		`filename=a.exe (really)`:                                "a.exe|exe",
		`filename="a\"b.exe" ; x=y`:                              `a"b.exe|exe`,
		`filename="a.exe`:                                        "a.exe|exe",
		`FileName = "a.exe"`:                                     "a.exe|exe",
		`; ;x;filename=a.exe`:                                    "a.exe|exe",
		"filename=\"a.e\u200bxe\x01\"":                           "a.e\u200bxe\x01|exe",
		`filename="a.tar.gz"`:                                    "a.tar.gz|gz",
		`filename="C:/a.b/readme"`:                               "C:/a.b/readme|",
		`filename*=nowhere''a.exe`:                               "a.exe|exe",
		`filename*=utf-8''%zz.exe`:                               "%zz.exe|exe",
		"filename=\"\xff.exe\"":                                  "?.exe|exe",
		`size=5`:                                                 "|",
	} {
		s, err := Read(strings.NewReader("Content-Disposition: attachment;\r\n " + field + "\r\n\r\n"))
		if err != nil || len(s.Parts) != 1 || s.Parts[0].Name+"|"+s.Parts[0].Extension != want {
			t.Errorf("%s: Read() = %+v, %v, want %s", field, s, err, want)
		}
	}
}

// A rule for "exe" matches every spelling of a name that some program would open as an executable.
func TestForbiddenNames(t *testing.T) {
	for _, fields := range []string{
		`Content-Disposition: attachment; filename="=?utf-8?B?YS5leGU?="`,
		`Content-Disposition: attachment; filename="=?utf-8?B?YS5le?= =?utf-8?B?GU=?="`,
		`Content-Disposition: attachment; filename="=?utf-8?B?YS5leGU="`,
		`Content-Disposition: attachment; filename="=?x?yy?=?utf-8?Q?a=2Eexe?="`,
		`Content-Disposition: attachment; filename="=?hz-gb-2312?Q?a=2Eexe?="`,
		`Content-Disposition: attachment; filename="=?utf-7?Q?a+AC4-exe?="`,
		`Content-Disposition: attachment; filename="=?utf-8?Q?a;b=2Eexe?="`,
		`Content-Disposition: =?utf-8?Q?attachment;_filename=3Da=2Eexe?=`,
		`Content-Disposition: attachment; filename*1*=%65x%65; filename*0*=utf-8'en'a%2E`,
		`Content-Disposition: attachment; filename*01="exe"; filename*00="a."`,
		`Content-Disposition: attachment; filename*0=a.txt; filename*0=a.exe`,
		`Content-Disposition: attachment; filename*0=a.exe; filename*0=a.txt`,
		`Content-Disposition: attachment; filename*0=a.txt; filename*0="a.e\xe"`,
		`Content-Disposition: attachment; filename*0=a.exe; filename*2=.txt`,
		`Content-Disposition: attachment; filename*=utf-8''%zz%a%2Eexe`,
		`Content-Disposition: attachment; filename*=a%2Eexe`,
		`Content-Disposition: attachment; filename*=nowhere'x'a%2Eexe`,
		`Content-Disposition: attachment; filename="a%2Eexe"`,
		`Content-Disposition: attachment; filename="a.exe\0.txt"`,
		`Content-Disposition: attachment; filename*=utf-8''a.exe%00.txt`,
		`Content-Disposition: attachment; filename="a.exe::$DATA"`,
		`Content-Disposition: attachment; filename="a.exe. ."`,
		`Content-Disposition: attachment; filename="a.exe/"`,
		`Content-Disposition: attachment; filename="a. exe"`,
		`Content-Disposition: attachment; filename="a.exe\"; x=".txt"`,
		`Content-Disposition: attachment; filename="a".exe`,
		`Content-Disposition: attachment; filename='a.exe'`,
		`Content-Disposition: attachment; filename=a.exe(x)`,
		`Content-Disposition: attachment; (x) filename=a.exe`,
		`Content-Disposition: attachment filename=a.exe`,
		`Content-Disposition: attachment; name=a.exe; filename=a.txt`,
		`Content-Type: text/plain; filename=a.exe; name=a.txt`,
		"Content-Disposition: attachment; filename=\"a.txt\"\r\nContent-Type: text/plain; name=\"a.exe\"",
		"Content-Disposition: attachment; filename=\"a.\u202eexe\u202c\"",
	} {
		s, err := Read(strings.NewReader(strings.ReplaceAll(fields, `\0`, "\x00") + "\r\n\r\n"))
		if err != nil || !slices.ContainsFunc(s.Parts, func(p Part) bool { return p.Extension == "exe" }) {
			t.Errorf("%s: Read() = %+v, %v, want a part with the extension exe", fields, s, err)
		}
	}
}

// The files in a zip archive are listed, whatever its name and encoding.
func TestArchives(t *testing.T) {
	archive := zipped(t, "folder/", "folder/Invoice.PDF.exe", "b.txt")
	files := []string{"|folder/Invoice.PDF.exe|exe|2", "|b.txt|txt|2"}
	for name, test := range map[string]struct {
		head, content string
		want          []string
	}{
		"by its name": {
			"Content-Type: application/zip; name=a.zip",
			wrapped(archive), append([]string{fmt.Sprintf("application/zip|a.zip|zip|%d", len(archive))}, files...),
		},
		"by content": {"Content-Type: text/plain", wrapped(archive), append([]string{fmt.Sprintf("text/plain|||%d", len(archive))}, files...)},
		"with a begin": {
			"Content-Type: a/b; name=a.zip",
			wrapped(append([]byte("#!/bin/sh\n"), archive...)), append([]string{fmt.Sprintf("a/b|a.zip|zip|%d", len(archive)+10)}, files...),
		},
		"by name only": {"Content-Type: a/b; name=a.zip", wrapped([]byte("Rar!")), []string{"a/b|a.zip|zip|4"}},
		"empty":        {"Content-Type: a/b", wrapped(zipped(t)), []string{"a/b|||22"}},
	} {
		if got := found(t, lines(test.head+"\nContent-Transfer-Encoding: base64\n\n"+test.content)); !slices.Equal(got, test.want) {
			t.Errorf("%s: got\n%q, want\n%q", name, got, test.want)
		}
	}
	many := make([]string, 30_000)
	for i := range many {
		many[i] = fmt.Sprintf("a file with a long name, as many are, and number %d.txt", i)
	}
	for format, content := range map[string][]byte{"damaged": archive[:len(archive)-30], "too many files": zipped(t, many...)} {
		if _, err := Read(strings.NewReader("Content-Transfer-Encoding: base64\r\n\r\n" + wrapped(content))); !errors.Is(err, ErrMalformed) ||
			!strings.Contains(err.Error(), format) {
			t.Errorf("Read() = %v, want ErrMalformed containing %q", err, format)
		}
	}
}

// Fields are listed unfolded, and a malformed header is a permanent error.
func TestFields(t *testing.T) {
	s, err := Read(strings.NewReader("From ann Mon Dec 21 08:00:00 2026\r\nSubject: a\r\n  b\r\nX-Empty:\r\nX \t: \xff\r\n\r\nno: field\r\n" +
		strings.Repeat("x", 5000)))
	if want := []string{"Subject: a  b", "X-Empty: ", "X: ?"}; err != nil || !slices.Equal(s.Fields, want) || s.LongestLineBytes != 5000 {
		t.Errorf("Read() = %+v, %v, want the fields %q and a longest line of 5000", s, err, want)
	}
	for format, message := range map[string]string{
		"is malformed":  "Subject: x\r\nhello\r\n\r\n",
		"malformed":     "hello\r\nthere\r\n",
		"too long":      "X: " + strings.Repeat("x", 1<<20) + "\r\n\r\n",
		"nest":          strings.Repeat("Content-Type: message/rfc822\r\n\r\n", 200),
		"MIME boundary": "Content-Type: multipart/mixed; boundary=" + strings.Repeat("x", 2000) + "\r\n\r\n",
		"20000 parts":   "Content-Type: multipart/mixed; boundary=e\r\n\r\n" + strings.Repeat("--e\r\n\r\n", 30_000),
	} {
		_, err := Read(strings.NewReader(message))
		if !errors.Is(err, ErrMalformed) && !errors.Is(err, header.ErrTooLong) || !strings.Contains(err.Error(), format) {
			t.Errorf("Read() = %v, want ErrMalformed or ErrTooLong containing %q", err, format)
		}
	}
	var bottomless strings.Builder
	for i := range 200 {
		fmt.Fprintf(&bottomless, "Content-Type: multipart/mixed; boundary=b%d\r\n\r\n--b%d\r\n", i, i)
	}
	if _, err := Read(strings.NewReader(bottomless.String())); !errors.Is(err, ErrMalformed) {
		t.Errorf("Read() of 200 nested multiparts = %v, want ErrMalformed", err)
	}
}

// repeated is a reader that repeats a string indefinitely.
type repeated string

func (r repeated) Read(b []byte) (n int, err error) {
	for n+len(r) <= len(b) {
		n += copy(b[n:], r)
	}
	if n == 0 {
		return 0, io.EOF // the buffer is too small for one copy
	}
	return n, nil
}

// A large message needs little memory, even if it looks like an archive.
func TestMemory(t *testing.T) {
	const size = 50 << 20
	var before, after runtime.MemStats
	for _, head := range []string{"", "UEsDBA=="} {
		runtime.GC()
		runtime.ReadMemStats(&before)
		content := io.LimitReader(repeated(strings.Repeat("TVqQ", 19)+"\r\n"), size)
		_, _ = Read(io.MultiReader(strings.NewReader("Content-Transfer-Encoding: base64\r\n\r\n"+head+"\r\n"), content))
		runtime.ReadMemStats(&after)
		if allocated := after.TotalAlloc - before.TotalAlloc; allocated > 20<<20 {
			t.Errorf("Read() allocated %d MB for a %d MB message, want at most 20", allocated>>20, size>>20)
		}
	}
}

// Any input is either parsed or rejected, and the summary is plausible.
func FuzzRead(f *testing.F) {
	f.Add([]byte("Content-Type: multipart/mixed; boundary=e\r\n\r\n--e\r\nContent-Type: message/rfc822\r\n\r\nSubject: x\r\n\r\nx\r\n--e--\r\n"))
	f.Add([]byte("Content-Disposition: x; filename*0*=utf-8''a%2E; filename*1=b; filename==?utf-8?Q?=41?=\r\nContent-Transfer-Encoding: quoted-printable\r\n\r\na=\r\nb=4"))
	f.Add(append([]byte("Content-Type: a/b; name=a.zip\r\n\r\n"), zipped(f, "a.exe")...))
	f.Fuzz(func(t *testing.T, content []byte) {
		s, err := Read(bytes.NewReader(content))
		if err != nil {
			if !errors.Is(err, ErrMalformed) && !errors.Is(err, header.ErrTooLong) {
				t.Fatal(err)
			}
			return
		}
		if s.LongestLineBytes > len(content) || len(s.Parts) == 0 && !bytes.Contains(bytes.ToLower(content), []byte("multipart/")) {
			t.Errorf("Read() = %+v, want a longest line within the input, and a part unless it is multipart", s)
		}
	})
}

func TestAttachedFieldsAreThoseOfEmbeddedMessages(t *testing.T) {
	const start = "Subject: outer\r\nContent-Type: multipart/mixed; boundary=e\r\n\r\n--e\r\nX-Part: 1\r\n\r\nSubject: text\r\n"
	const attached = "--e\r\nContent-Type: message/rfc822\r\n\r\nSubject: inner\r\n one\r\n"
	s, err := Read(strings.NewReader(start + attached + "\r\nSubject: body\r\n--e--\r\n"))
	if err != nil {
		t.Fatal(err)
	}
	if got, err := s.AttachedFields(); len(got) != 1 || got[0] != "Subject: inner one" || err != nil {
		t.Errorf("AttachedFields() = %q, %v; want only the inner subject", got, err)
	}
	if s, err = Read(strings.NewReader(start + strings.Repeat(attached+"X: "+strings.Repeat("x", maxHeaderBytes/2)+"\r\n\r\n", 9))); err != nil {
		t.Fatal(err)
	}
	if _, err := s.AttachedFields(); !errors.Is(err, ErrMalformed) {
		t.Errorf("AttachedFields() of large headers = %v, want ErrMalformed", err)
	}
}
