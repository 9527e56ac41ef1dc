package sendapi

import (
	"bytes"
	"io"
	netmail "net/mail"
	"strings"
	"testing"
	"time"

	"github.com/emersion/go-message/mail"
)

// A composed message parses back to its input, and has only lines that every server accepts.
func TestComposedMessageRoundTrips(t *testing.T) {
	long := strings.Repeat("Grüße an alle. ", 40)
	file := bytes.Repeat([]byte{0, 255, '\r', '\n', '.'}, 500)
	for name, l := range map[string]*MIMEMessage{
		"text":             {Text: long + "\n.\nFrom here\n"},
		"html":             {HTML: "<p>" + long + "</p>"},
		"both":             {Text: "plain\n", HTML: "<p>" + long + "</p>"},
		"a file":           {Attachments: []MIMEAttachment{{Name: "Übersicht 2026.pdf", Type: "application/pdf", Data: file}}},
		"text and a file":  {Text: "see there", Attachments: []MIMEAttachment{{Name: "a.eml", Type: "message/rfc822", Data: file}}},
		"both and a file":  {Text: "plain", HTML: "<p>html</p>", Attachments: []MIMEAttachment{{Data: file}}},
		"nothing whatever": {},
	} {
		t.Run(name, func(t *testing.T) {
			l.ID, l.At, l.Subject = "1@x.example", time.Unix(1_700_000_000, 0), "Rechnung №7 für "+strings.Repeat("Müller ", 30)
			l.From = &netmail.Address{Name: "Ärzte, die; helfen", Address: "shop@x.example"}
			for range 40 {
				l.To = append(l.To, &netmail.Address{Name: "Jürgen", Address: "juergen@y.example"})
			}
			l.Fields = []HeaderField{{"List-Unsubscribe", "<https://x.example/" + strings.Repeat("u", 200) + ">"}, {"X-Note", "ß"}}
			var b bytes.Buffer
			if err := write(l, &b); err != nil {
				t.Fatal(err)
			}
			for line := range strings.Lines(strings.TrimSuffix(b.String(), "\r\n") + "\r\n") {
				if !strings.HasSuffix(line, "\r\n") || len(line) > 1000 || strings.ContainsFunc(line, func(r rune) bool { return r > '~' }) {
					t.Errorf("line is not 7-bit, is too long or lacks CRLF: %q", line)
				}
			}
			if strings.Count(b.String(), "MIME-Version: 1.0\r\n") != 1 && strings.Count(b.String(), "Mime-Version: 1.0\r\n") != 1 {
				t.Error("want exactly one MIME-Version field")
			}
			read(t, b.Bytes(), l)
		})
	}
}

func read(t *testing.T, message []byte, l *MIMEMessage) {
	t.Helper()
	r, err := mail.CreateReader(bytes.NewReader(message))
	if err != nil {
		t.Fatal(err)
	}
	subject, _ := r.Header.Subject()
	from, _ := r.Header.AddressList("From")
	to, _ := r.Header.AddressList("To")
	id, _ := r.Header.MessageID()
	link := r.Header.Get("List-Unsubscribe")
	if subject != l.Subject || len(from) != 1 || from[0].Name != l.From.Name ||
		len(to) != 40 || to[39].Name != "Jürgen" || id != l.ID || link != l.Fields[0].Value {
		t.Errorf("parsed header: subject %q, from %v, %d recipients, ID %s, link %s; want the letter's values", subject, from, len(to), id, link)
	}
	texts, files := map[string]string{}, [][]byte{}
	for {
		p, err := r.NextPart()
		if err == io.EOF {
			break
		}
		if err != nil {
			t.Fatal(err)
		}
		body, err := io.ReadAll(p.Body)
		if err != nil {
			t.Fatal(err)
		}
		switch h := p.Header.(type) {
		case *mail.InlineHeader:
			kind, _, _ := h.ContentType()
			texts[kind] = strings.ReplaceAll(string(body), "\r\n", "\n")
		case *mail.AttachmentHeader:
			if name, _ := h.Filename(); name != l.Attachments[0].Name {
				t.Errorf("file name = %q, want %q", name, l.Attachments[0].Name)
			}
			files = append(files, body)
		}
	}
	if texts["text/plain"] != l.Text || texts["text/html"] != l.HTML || len(files) != len(l.Attachments) {
		t.Errorf("parsed texts %q and %d files, want the letter's", texts, len(files))
	}
	for i := range files {
		if !bytes.Equal(files[i], l.Attachments[i].Data) {
			t.Error("an attachment's content differs from the input")
		}
	}
}

func TestFieldsThatCannotBeAdded(t *testing.T) {
	for name, bad := range map[string]bool{
		"X-Campaign": false, "Auto-Submitted": false, "": true, "A B": true, "A:": true, "Bcc": true, "content-type": true, "Ä": true, "Resent-To": true,
	} {
		if err := (&HeaderField{name, "x"}).Check(); (err != nil) != bad {
			t.Errorf("Check() of the field name %q = %v, want error = %t", name, err, bad)
		}
	}
	for _, value := range []string{"a\r\nBcc: x@y.example", "a\nb", "a\x00"} {
		if (&HeaderField{"X-Note", value}).Check() == nil {
			t.Errorf("Check() accepted the value %q", value)
		}
	}
}

func TestTypesOfFiles(t *testing.T) {
	for kind, want := range map[string]string{
		"": "application/octet-stream", "application/pdf": "application/pdf",
		"Text/CSV; charset=UTF-8; header=present": "text/csv; charset=UTF-8; header=present",
		"text/csv; charset=iso-8859-1":            "text/csv", "message/rfc822": "application/octet-stream",
		"pdf": "-", "text/": "-", "text/x\r\nBcc: a@x.example": "-",
	} {
		a := MIMEAttachment{Type: kind, Data: []byte("a;b")}
		if err := a.Check(); (err != nil) != (want == "-") {
			t.Errorf("Check() of the type %q = %v, want error = %t", kind, err, want == "-")
		}
		if want == "-" {
			continue
		}
		l := MIMEMessage{ID: "1@x.example", From: &netmail.Address{Address: "a@x.example"}, Attachments: []MIMEAttachment{a}}
		var b bytes.Buffer
		if err := write(&l, &b); err != nil || !strings.Contains(b.String(), "Content-Type: "+want+"\r\n") {
			t.Errorf("type %q: Write() = %v, want Content-Type %s in:\n%s", kind, err, want, &b)
		}
	}
}
