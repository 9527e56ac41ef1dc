package sendapi

import (
	"errors"
	"fmt"
	"mime"
	netmail "net/mail"
	"strings"
	"time"

	"github.com/emersion/go-message/mail"

	"quorumta/mail/header"
)

// MIMEMessage holds the components of a message.
type MIMEMessage struct {
	// ID is the Message-ID without < and >.
	ID   string
	At   time.Time
	From *netmail.Address
	// To, Cc and ReplyTo appear in the header. They do not determine the envelope recipients.
	To, Cc, ReplyTo []*netmail.Address
	Subject         string
	// Text and HTML are alternative bodies. Either may be empty.
	Text, HTML  string
	Attachments []MIMEAttachment
	// Fields are additional header fields.
	Fields []HeaderField
}

// MIMEAttachment is an attached file or inline image.
type MIMEAttachment struct {
	Name string
	// Type is the media type, or "" if unknown.
	Type string
	Data []byte
	// ContentID makes the file an inline image, which the HTML refers to as cid:ContentID. It is empty for a
	// regular attachment.
	ContentID string
}

// HeaderField is a header field.
type HeaderField struct{ Name, Value string }

// reservedFields are written by this package or by mail servers in transit.
var reservedFields = map[string]bool{
	"from": true, "sender": true, "to": true, "cc": true, "bcc": true, "reply-to": true, "subject": true, "date": true, "message-id": true,
	"mime-version": true, "received": true, "return-path": true, "dkim-signature": true,
}

// Check returns an error if the field is invalid or reserved.
func (f *HeaderField) Check() error {
	name := strings.ToLower(f.Name)
	switch {
	case name == "" || strings.ContainsFunc(name, func(r rune) bool { return r <= ' ' || r > '~' || r == ':' }):
		return errors.New("invalid header name")
	case reservedFields[name], strings.HasPrefix(name, "content-"), strings.HasPrefix(name, "resent-"), strings.HasPrefix(name, "arc-"):
		return errors.New("this header is set by the relay and cannot be specified")
	case strings.ContainsFunc(f.Value, func(r rune) bool { return (r < ' ' && r != '\t') || r == 0x7f }):
		return errors.New("a header value must not contain line breaks or other control characters")
	}
	return nil
}

// headerHasLinks reports whether the named header field contains URLs in angle brackets (RFC 2369, RFC 5064).
func headerHasLinks(name string) bool {
	name = strings.ToLower(name)
	return strings.HasPrefix(name, "list-") || name == "archived-at"
}

// encodedValue returns the field's value in ASCII. URLs are percent-encoded, because mail clients do not decode
// encoded words in them (RFC 2047, section 5).
func (f *HeaderField) encodedValue() string {
	if headerHasLinks(f.Name) {
		ascii, _ := header.NewField(f.Name, f.Value).ToASCII() // only address fields can lose information
		return ascii.Text()
	}
	return mime.QEncoding.Encode("utf-8", f.Value)
}

// Encode returns the MIME message, with CRLF line endings. It refers to the data of the attachments. Encode fails
// with ErrTooLarge as soon as the message exceeds maxSize bytes.
func (m *MIMEMessage) Encode(maxSize int64) (*Content, error) {
	var h mail.Header
	set := func(name, value string) {
		h.Del(name)
		h.AddRaw([]byte(header.NewFoldedField(name, value))) // the library is slow to fold long fields
	}
	for i := len(m.Fields) - 1; i >= 0; i-- { // the field set last is written first
		set(m.Fields[i].Name, m.Fields[i].encodedValue())
	}
	for _, list := range []struct {
		name      string
		addresses []*netmail.Address
	}{{"Reply-To", m.ReplyTo}, {"Cc", m.Cc}, {"To", m.To}, {"From", []*netmail.Address{m.From}}} {
		if len(list.addresses) > 0 {
			set(list.name, formatAddresses(list.addresses))
		}
	}
	set("Subject", mime.QEncoding.Encode("utf-8", m.Subject))
	h.SetMessageID(m.ID)
	h.SetDate(m.At)
	c := &Content{maxSize: maxSize}
	if err := m.body().writeMessage(c, h.Header); err != nil {
		return nil, fmt.Errorf("cannot write the message: %w", err)
	}
	return c, nil
}

// formatAddresses returns list as a comma-separated header value.
func formatAddresses(list []*netmail.Address) string {
	all := make([]string, len(list))
	for i, a := range list {
		all[i] = a.String()
	}
	return strings.Join(all, ", ")
}

// mediaType returns the attachment's media type and parameters. Invalid and composite types become
// application/octet-stream, because an embedded message cannot be base64-encoded and may have lines too long
// for SMTP.
func (a *MIMEAttachment) mediaType() (string, map[string]string) {
	kind, params, err := mime.ParseMediaType(a.Type)
	if err != nil || !strings.Contains(kind, "/") || strings.HasPrefix(kind, "message/") || strings.HasPrefix(kind, "multipart/") {
		return "application/octet-stream", nil
	}
	if charset := strings.ToLower(params["charset"]); charset != "utf-8" && charset != "us-ascii" {
		delete(params, "charset") // the writer supports no other charset, and the data is not converted
	}
	return kind, params
}

// maxAttachmentNameLen limits a file's name and type, in bytes. No file system allows longer names.
const maxAttachmentNameLen = 1000

// maxContentIDLen limits a Content-ID, in bytes, because it cannot be folded.
const maxContentIDLen = 200

// Check returns an error if the attachment's name, type or content ID is invalid.
func (a *MIMEAttachment) Check() error {
	if len(a.Name) > maxAttachmentNameLen {
		return fmt.Errorf("name: too long (%d bytes); the limit is %d", len(a.Name), maxAttachmentNameLen)
	}
	if len(a.Type) > maxAttachmentNameLen {
		return fmt.Errorf("type: too long (%d bytes); the limit is %d", len(a.Type), maxAttachmentNameLen)
	}
	if kind, _, err := mime.ParseMediaType(a.Type); a.Type != "" && (err != nil || !strings.Contains(kind, "/")) {
		return errors.New("type: expected a media type, such as application/pdf")
	}
	if len(a.ContentID) > maxContentIDLen ||
		strings.ContainsFunc(a.ContentID, func(r rune) bool { return r <= ' ' || r > '~' || strings.ContainsRune(`<>()"\`, r) }) {
		return fmt.Errorf("content_id: expected up to %d printable ASCII characters without spaces, quotes or brackets, such as logo", maxContentIDLen)
	}
	return nil
}
