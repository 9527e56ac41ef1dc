package header

import (
	"mime"
	"net/mail"
	"strings"
	"testing"
)

// Downgrading a field to ASCII preserves its meaning for programs.
func TestASCII(t *testing.T) {
	for text, want := range map[string]string{
		"Subject: plain":                                             "Subject: plain",
		"Subject: one größer über all":                               "Subject: one =?utf-8?q?gr=C3=B6=C3=9Fer_=C3=BCber?= all",
		"Subject: für  alle":                                         "Subject: =?utf-8?q?f=C3=BCr?=  alle",
		"X: \xfc":                                                    "X: =?unknown-8bit?q?=FC?=",
		"X: Привет, мир":                                             "X: =?utf-8?b?0J/RgNC40LLQtdGCLCDQvNC40YA=?=",
		"X-Owner: Jörg Müller <j@a.example>":                         "X-Owner: =?utf-8?q?J=C3=B6rg_M=C3=BCller?= <j@a.example>",
		"X-Owner: Jörg <j@bücher.example>":                           "X-Owner: =?utf-8?q?J=C3=B6rg?= <j@xn--bcher-kva.example>",
		"Reply-To: Jörg Müller <j@a.example>, b@c.example":           "Reply-To: =?utf-8?q?J=C3=B6rg_M=C3=BCller?= <j@a.example>, b@c.example",
		`To: "Müller, Jörg" <j@a.example>`:                           "To: =?utf-8?q?M=C3=BCller=2C_J=C3=B6rg?= <j@a.example>",
		"To: j@bücher.example (für Jörg), b@c.example":               "To: j@xn--bcher-kva.example (=?utf-8?q?f=C3=BCr_J=C3=B6rg?=), b@c.example",
		"To: Räte: j@bücher.example, <k@c.example>;":                 "To: =?utf-8?q?R=C3=A4te?=: j@xn--bcher-kva.example, <k@c.example>;",
		"From: Jörg <jörg@a.example>":                                "From: =?utf-8?q?J=C3=B6rg_j=C3=B6rg=40a=2Eexample?=:;",
		"X-Envelope-To: j@bücher.example":                            "X-Envelope-To: j@xn--bcher-kva.example",
		"List-Id: Grüße <grüße.example>":                             "List-Id: =?utf-8?q?Gr=C3=BC=C3=9Fe?= <gr%C3%BC%C3%9Fe.example>",
		"List-Unsubscribe: <https://a.example/ü?a=b>":                "List-Unsubscribe: <https://a.example/%C3%BC?a=b>",
		`Content-Type: application/pdf; name="Büro 1.pdf"`:           "Content-Type: application/pdf; name*=utf-8''B%C3%BCro%201.pdf",
		`Content-Disposition: attachment; filename=Bü 1.pdf; size=3`: "Content-Disposition: attachment; filename*=utf-8''B%C3%BC%201.pdf; size=3",
		`Content-Disposition: attachment; filename="ü.pdf"; filename*=utf-8''%C3%BC.pdf`: "Content-Disposition: attachment; filename*=utf-8''%C3%BC.pdf",
		`Content-Disposition: attachment; filename*0="aü"; filename*1="b.pdf"; size=3`:   "Content-Disposition: attachment; filename*=utf-8''a%C3%BCb.pdf; size=3",
		`Content-Type: multipart/mixed; boundary="a=b" (für alle); charset=x; charset=utf`: `Content-Type: multipart/mixed; boundary="a=b" (f??r alle); charset=x;` +
			"\r\n charset=utf",
	} {
		got, _ := Field(text + "\r\n").ToASCII()
		if string(got) != want+"\r\n" {
			t.Errorf("%s\nbecame\n%swant\n%s", text, got, want)
		}
	}
}

// Long fields are folded at white space, no encoded word exceeds 75 bytes, and decoding restores the text.
func TestLongFields(t *testing.T) {
	for _, text := range []string{
		strings.Repeat("Grüße aus Köln ", 60) + "end", strings.Repeat("ü", 3000), strings.Repeat("Привет ", 200) + "end",
		strings.Repeat("a word ", 300) + "end", strings.Repeat("x", 1500), strings.Repeat("x", 950) + " y",
	} {
		for _, name := range []string{"X-Note", "X-" + strings.Repeat("Long", 15)} {
			f, ok := ParseField(name+": "+text, false)
			if !ok {
				t.Fatalf("Parse() rejected the field %s", name)
			}
			for line := range strings.Lines(string(f)) {
				if n := len(line) - 2; n > 998 || n > 78 && !strings.Contains(text, "xxx") && len(name) < 20 || strings.TrimSpace(line) == "" {
					t.Errorf("%.30s: a line of %d bytes is too long or blank: %q", text, n, line)
				}
				for word := range strings.FieldsSeq(line) {
					if strings.HasPrefix(word, "=?") && len(word) > 75 {
						t.Errorf("an encoded word has %d bytes, want at most 75: %s", len(word), word)
					}
				}
			}
			got, err := new(mime.WordDecoder).DecodeHeader(f.Text())
			if err != nil || strings.ReplaceAll(got, " ", "") != strings.ReplaceAll(text, " ", "") || !strings.Contains(text, "xxx") && got != text {
				t.Errorf("%.50s decodes to %.300s, %v, want the original text", text, got, err)
			}
		}
	}
	list := strings.Repeat("Jörg Müller <joerg@else.example>, ", 300) + "b@c.example"
	f, _ := ParseField("To: "+list, false)
	all, err := mail.ParseAddressList(f.Text())
	if err != nil || len(all) != 301 || all[0].Name != "Jörg Müller" || all[299].Address != "joerg@else.example" {
		t.Errorf("ParseAddressList() = %d addresses, %v, want the original 301", len(all), err)
	}
	if f, _ = ParseField("To: "+strings.Repeat("b@c.example,", 300)+"b@c.example", false); len(strings.Split(string(f), "\r\n")[0]) > 998 {
		t.Error("an address list without spaces was not folded")
	}
}

// Malformed but common parameter syntax is accepted.
func TestParameters(t *testing.T) {
	for _, value := range []string{
		` Multipart/Mixed; boundary="----=_1"`,
		"multipart/mixed; boundary=----=_1", "multipart/mixed;boundary=----=_1;", `multipart/mixed; boundary="----=_1" charset=utf-8`,
		`multipart/mixed; boundary="----=_1"; charset=a; charset=b`,
		"multipart/mixed; charset=x;\r\n\tboundary = ----=_1 (RFC 2045; a)", "multipart/mixed boundary=----=_1",
		`multipart/mixed; x; name="a;b=c\"" ; BOUNDARY="----=_1`,
		"multipart/mixed; boundary=----=_1 charset=utf-8", "multipart/mixed; boundary*0=----; boundary*1==_1",
		"multipart/mixed; boundary*=us-ascii''----%3D_1", `(a) multipart/mixed (b); "c"; boundary="----=_1"`,
	} {
		media, list := ParseParameters(value)
		if got := ParameterValue(list, "boundary"); media != "multipart/mixed" || got != "----=_1" {
			t.Errorf("Parameters(%s) = %s with boundary %q from %+v, want multipart/mixed and ----=_1", value, media, got, list)
		}
	}
}
