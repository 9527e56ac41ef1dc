package submit

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"strings"
	"time"

	"quorumta/internal/tempfile"
	"quorumta/mail"
	"quorumta/mail/header"
	"quorumta/mail/submission"
)

// MaxHeaderSize is the maximum header size in octets, the same as on a node.
const MaxHeaderSize = 1 << 20

// Message is a message from a local program. It is stored in drop directories, so its JSON keys must not
// change.
type Message struct {
	// ID is unique to the message. A missing Message-ID header is derived from it.
	ID string    `json:"id"`
	At time.Time `json:"at"`
	// From is the envelope sender without angle brackets. It may lack a domain, and "" is the null sender.
	// Name is the display name.
	From string `json:"from"`
	Name string `json:"name,omitempty"`
	// To are the recipients, in the same form.
	To []string `json:"to"`
	// Notify, Return and EnvelopeID are NOTIFY, RET and ENVID of RFC 3461. Empty values are not sent.
	Notify     string `json:"notify,omitempty"`
	Return     string `json:"return,omitempty"`
	EnvelopeID string `json:"envid,omitempty"`
	// QueueOnly asks the node to delay delivery, if it offers FUTURERELEASE.
	QueueOnly bool `json:"queued,omitempty"`
	// Unconfirmed lists sets of recipients whose transaction ended without a reply. Each set is retried in a
	// transaction of its own, because a node recognizes a retry only if it has the same recipients.
	Unconfirmed [][]string `json:"unconfirmed,omitempty"`
	// QueueFile is zero unless the message comes from Postfix's queue.
	QueueFile submission.QueueFile `json:"queue_file,omitzero"`
	// Invocation is nil for bounces and for messages that Put has stored.
	Invocation *Invocation `json:"-"`
	// Content is the header and the body, with CR LF at the end of each line.
	Content *io.SectionReader `json:"-"`
}

// retryToken returns the secret by which nodes recognize the attempts to submit m. Recipients may learn the ID from the
// header, but not the fraction of the second.
func (m *Message) retryToken() string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%s %d", m.ID, m.At.UnixNano()))
	return hex.EncodeToString(sum[:16])
}

// Remainder returns the message that remains to be sent after an attempt with the given result.
func (m *Message) Remainder(r Result) *Message {
	rest := *m
	rest.To = r.Remaining
	rest.Unconfirmed = r.Unconfirmed
	return &rest
}

// Validate returns an error if the message cannot be prepared; see IsInvalidMessage.
func (m *Message) Validate() error {
	_, err := m.prepareContent("", "localhost")
	return err
}

// CloseContent releases the temporary file that holds the content, if there is one.
func (m *Message) CloseContent() {
	source, _, _ := m.Content.Outer()
	if file, ok := source.(*tempfile.File); ok {
		_ = file.Close() // it is not read again
	}
}

// content is a message's header and body, ready to send.
type content struct {
	header   []byte
	body     *io.SectionReader
	eightBit bool
}

// prepareContent returns the content with missing headers added and Bcc removed. domain qualifies bare
// addresses. If it is "", they are left unchanged and host is used only for the Message-ID.
func (m *Message) prepareContent(domain, host string) (*content, error) {
	whole := io.NewSectionReader(m.Content, 0, m.Content.Size())
	r := bufio.NewReader(whole)
	h, err := header.Read(r, MaxHeaderSize)
	if err != nil {
		return nil, fmt.Errorf("cannot read the header: %w", err)
	}
	at, err := whole.Seek(0, io.SeekCurrent)
	if err != nil {
		return nil, err
	}
	at -= int64(r.Buffered())
	from, err := parseAddress(m.From)
	if err != nil {
		return nil, err
	}
	rules := submission.Rules{Domain: domain, LeaveUnqualified: domain == "", Remove: submission.BlindCopyFields()}
	if rules.LeaveUnqualified {
		rules.Domain = host
	}
	c := &content{body: io.NewSectionReader(m.Content, at, m.Content.Size()-at)}
	c.header = rules.CompleteHeader(h, submission.Origin{From: from, Name: m.Name, ID: m.ID, At: m.At, UTF8: m.needsUTF8()}).Bytes()
	c.eightBit, err = hasEightBit(io.MultiReader(bytes.NewReader(c.header), c.body))
	return c, err
}

// size returns the length of the content in octets.
func (c *content) size() int64 { return int64(len(c.header)) + c.body.Size() }

// reader returns a new reader for the whole content.
func (c *content) reader() io.Reader {
	return io.MultiReader(bytes.NewReader(c.header), io.NewSectionReader(c.body, 0, c.body.Size()))
}

// hasEightBit reports whether r contains a non-ASCII byte.
func hasEightBit(r io.Reader) (bool, error) {
	buf := make([]byte, 32<<10)
	for {
		n, err := r.Read(buf)
		for _, c := range buf[:n] {
			if c >= 0x80 {
				return true, nil
			}
		}
		if err == io.EOF {
			return false, nil
		}
		if err != nil {
			return false, fmt.Errorf("cannot read the content of the message: %w", err)
		}
	}
}

// needsUTF8 reports whether the envelope requires SMTPUTF8 (RFC 6531).
func (m *Message) needsUTF8() bool {
	return strings.ContainsFunc(m.From+strings.Join(m.To, ""), func(r rune) bool { return r >= 0x80 })
}

// parseAddress parses an address without angle brackets. Unlike mail.ParseAddress it accepts a bare local
// part, for which Domain is "".
func parseAddress(s string) (mail.Address, error) {
	a, err := mail.ParseAddress(s)
	if err == nil || strings.Contains(strings.TrimPrefix(s, `"`), "@") {
		return a, err
	}
	a, err = mail.ParseAddress(s + "@domain.example")
	if err != nil {
		return mail.Address{}, err
	}
	a.Domain = ""
	return a, nil
}
