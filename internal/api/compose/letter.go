// Package compose makes the message of what an application says of it in parts: who writes to
// whom, texts, attachments.
package compose

import (
	"errors"
	"fmt"
	"io"
	"mime"
	netmail "net/mail"
	"strings"
	"time"

	"github.com/emersion/go-message/mail"

	"quorumta/mail/header"
)

// Letter is what a message is made of.
type Letter struct {
	// ID is the Message-ID without < and >.
	ID   string
	At   time.Time
	From *netmail.Address
	// To, Cc and ReplyTo stand in the header. Who gets the message is no matter of this.
	To, Cc, ReplyTo []*netmail.Address
	Subject         string
	// Text and HTML are the same for different readers; one of them may be missing.
	Text, HTML  string
	Attachments []Attachment
	// Fields are further ones of the header.
	Fields []Field
}

// Attachment is a file.
type Attachment struct {
	Name string
	// Type is its media type; "" where nobody knows.
	Type string
	Data []byte
	// ContentID makes it a picture within the HTML, which refers to it as cid:ContentID; "" for a file
	// beside the text.
	ContentID string
}

// Field is one of the header.
type Field struct{ Name, Value string }

// own are the fields that are written here, or by mail servers on the way.
var own = map[string]bool{
	"from": true, "sender": true, "to": true, "cc": true, "bcc": true, "reply-to": true, "subject": true, "date": true, "message-id": true,
	"mime-version": true, "received": true, "return-path": true, "dkim-signature": true,
}

// Check tells why a field cannot be added to a letter.
func (f *Field) Check() error {
	name := strings.ToLower(f.Name)
	switch {
	case name == "" || strings.ContainsFunc(name, func(r rune) bool { return r <= ' ' || r > '~' || r == ':' }):
		return errors.New("invalid header name")
	case own[name], strings.HasPrefix(name, "content-"), strings.HasPrefix(name, "resent-"), strings.HasPrefix(name, "arc-"):
		return errors.New("this header is set by the relay and cannot be specified")
	case strings.ContainsFunc(f.Value, func(r rune) bool { return r < ' ' && r != '\t' || r == 0x7f }):
		return errors.New("a header value must not contain line breaks or other control characters")
	}
	return nil
}

// Write writes the message with CR LF at the ends of its lines.
func (l *Letter) Write(w io.Writer) error {
	var h mail.Header
	set := func(name, value string) {
		h.Del(name)
		h.AddRaw([]byte(header.Folded(name, value))) // the library takes long for long fields
	}
	for i := len(l.Fields) - 1; i >= 0; i-- { // the last that is set is written first
		set(l.Fields[i].Name, mime.QEncoding.Encode("utf-8", l.Fields[i].Value))
	}
	for _, list := range []struct {
		name string
		who  []*netmail.Address
	}{{"Reply-To", l.ReplyTo}, {"Cc", l.Cc}, {"To", l.To}, {"From", []*netmail.Address{l.From}}} {
		if len(list.who) > 0 {
			set(list.name, addresses(list.who))
		}
	}
	set("Subject", mime.QEncoding.Encode("utf-8", l.Subject))
	h.SetMessageID(l.ID)
	h.SetDate(l.At)
	if err := l.body().writeMessage(w, h.Header); err != nil {
		return fmt.Errorf("cannot write the message: %w", err)
	}
	return nil
}

func addresses(list []*netmail.Address) string {
	all := make([]string, len(list))
	for i, a := range list {
		all[i] = a.String()
	}
	return strings.Join(all, ", ")
}

// kind is the type of a file, and what it says beside it. A message within the message would have to
// be sent as it is, and may have lines that no server takes: its reader opens it as a file.
func (a *Attachment) kind() (string, map[string]string) {
	kind, beside, err := mime.ParseMediaType(a.Type)
	if err != nil || !strings.Contains(kind, "/") || strings.HasPrefix(kind, "message/") || strings.HasPrefix(kind, "multipart/") {
		return "application/octet-stream", nil
	}
	if charset := strings.ToLower(beside["charset"]); charset != "utf-8" && charset != "us-ascii" {
		delete(beside, "charset") // the writer takes no other, and the file is not changed
	}
	return kind, beside
}

// longestName bounds the name and the type of a file, in octets. No system keeps longer names.
const longestName = 1000

// longestID bounds a Content-ID, in octets: it cannot be folded.
const longestID = 200

// Check tells why a file cannot be added to a letter.
func (a *Attachment) Check() error {
	if len(a.Name) > longestName {
		return fmt.Errorf("name: too long (%d bytes); the limit is %d", len(a.Name), longestName)
	}
	if len(a.Type) > longestName {
		return fmt.Errorf("type: too long (%d bytes); the limit is %d", len(a.Type), longestName)
	}
	if kind, _, err := mime.ParseMediaType(a.Type); a.Type != "" && (err != nil || !strings.Contains(kind, "/")) {
		return errors.New("type: expected a media type, such as application/pdf")
	}
	if len(a.ContentID) > longestID || strings.ContainsFunc(a.ContentID, func(r rune) bool { return r <= ' ' || r > '~' || strings.ContainsRune(`<>()"\`, r) }) {
		return fmt.Errorf("content_id: expected up to %d printable ASCII characters without spaces, quotes or brackets, such as logo", longestID)
	}
	return nil
}
