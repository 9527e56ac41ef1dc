package submit

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"strings"
	"time"

	"quorumta/internal/policy/submission"
	"quorumta/mail"
	"quorumta/mail/header"
)

// MostHeader is the longest header that is read, in octets, as it is in a node.
const MostHeader = 1 << 20

// Message is what a program wants to be sent. It is written into files of hosts that wait for
// a node, so that its keys stay as they are.
type Message struct {
	// ID is not that of any other message. Message-ID is made of it, where there is none.
	ID string    `json:"id"`
	At time.Time `json:"at"`
	// From is the sender as it stands between < and >. A name may have no domain; "" is
	// nobody. Name is for people.
	From string `json:"from"`
	Name string `json:"name,omitempty"`
	// To are the recipients, in the same form.
	To []string `json:"to"`
	// Notify, Return and EnvelopeID are NOTIFY, RET and ENVID of RFC 3461; "" for what is
	// usual.
	Notify     string `json:"notify,omitempty"`
	Return     string `json:"return,omitempty"`
	EnvelopeID string `json:"envid,omitempty"`
	// Queued: a node that takes it lets it wait for a while, if it offers FUTURERELEASE.
	Queued bool `json:"queued,omitempty"`
	// Content is the header and the body, with CR LF at the end of each line.
	Content *io.SectionReader `json:"-"`
}

// content is a message's, ready to be sent.
type content struct {
	head     []byte
	body     *io.SectionReader
	eightBit bool
}

// completed is the content with the fields that it needs. domain is what names without one
// get; where it is "" they stay, and host alone makes Message-ID.
func (m *Message) completed(domain, host string) (*content, error) {
	whole := io.NewSectionReader(m.Content, 0, m.Content.Size())
	r := bufio.NewReader(whole)
	h, err := header.Read(r, MostHeader)
	if err != nil {
		return nil, fmt.Errorf("cannot read the header: %w", err)
	}
	at, err := whole.Seek(0, io.SeekCurrent)
	if err != nil {
		return nil, err
	}
	at -= int64(r.Buffered())
	from, err := address(m.From)
	if err != nil {
		return nil, err
	}
	rules := submission.Rules{Domain: domain, Bare: domain == "", Remove: []string{"Bcc", "Resent-Bcc"}}
	if rules.Bare {
		rules.Domain = host
	}
	c := &content{body: io.NewSectionReader(m.Content, at, m.Content.Size()-at)}
	c.head = rules.Header(h, submission.Origin{From: from, Name: m.Name, ID: m.ID, At: m.At, UTF8: m.utf8()}).Bytes()
	c.eightBit, err = eightBit(io.MultiReader(bytes.NewReader(c.head), c.body))
	return c, err
}

// size is how many octets it has.
func (c *content) size() int64 { return int64(len(c.head)) + c.body.Size() }

// reader reads it from its beginning.
func (c *content) reader() io.Reader {
	return io.MultiReader(bytes.NewReader(c.head), io.NewSectionReader(c.body, 0, c.body.Size()))
}

func eightBit(r io.Reader) (bool, error) {
	buf := make([]byte, 32<<10)
	for {
		n, err := r.Read(buf)
		for _, c := range buf[:n] {
			if c >= 0x80 {
				return true, nil
			}
		}
		switch err {
		case nil:
		case io.EOF:
			return false, nil
		default:
			return false, fmt.Errorf("cannot read the content of the message: %w", err)
		}
	}
}

// utf8 reports whether the envelope needs SMTPUTF8 (RFC 6531).
func (m *Message) utf8() bool {
	return strings.ContainsFunc(m.From+strings.Join(m.To, ""), func(r rune) bool { return r >= 0x80 })
}

// address reads what stands between < and >, where a name may have no domain. Of one the
// Domain is "".
func address(s string) (mail.Address, error) {
	a, err := mail.ParseAddress(s)
	if err == nil || strings.Contains(strings.TrimPrefix(s, `"`), "@") {
		return a, err
	}
	if a, err = mail.ParseAddress(s + "@domain.example"); err != nil {
		return mail.Address{}, err
	}
	a.Domain = ""
	return a, nil
}
