package sendapi

import (
	"bytes"
	netmail "net/mail"
	"strings"
	"testing"

	"github.com/emersion/go-message"
)

func TestInlineImagesAreRelatedToHTML(t *testing.T) {
	l := &MIMEMessage{
		From: &netmail.Address{Address: "shop@x.example"}, Text: "plain", HTML: `<img src="cid:logo">`,
		Attachments: []MIMEAttachment{{Name: "a.pdf", Type: "application/pdf"}, {Name: "logo.png", ContentID: "logo", Data: []byte("PNG")}},
	}
	var b bytes.Buffer
	if err := write(l, &b); err != nil {
		t.Fatal(err)
	}
	m, err := message.Read(&b)
	if err != nil {
		t.Fatal(err)
	}
	var all []string
	err = m.Walk(func(path []int, e *message.Entity, err error) error {
		kind, _, _ := e.Header.ContentType()
		all = append(all, strings.Repeat(" ", len(path))+kind+e.Header.Get("Content-Id"))
		return err
	})
	want := "multipart/mixed| multipart/alternative|  text/plain|  multipart/related|   text/html|   image/png<logo>| application/pdf"
	if got := strings.Join(all, "|"); err != nil || got != want {
		t.Errorf("MIME structure = %s, %v, want %s", got, err, want)
	}
	for _, id := range []string{"<logo>", "a b", "a\r\nBcc: x", "ü", strings.Repeat("x", maxContentIDLen+1)} {
		if (&MIMEAttachment{ContentID: id}).Check() == nil {
			t.Errorf("Check() accepted the content ID %q", id)
		}
	}
}
