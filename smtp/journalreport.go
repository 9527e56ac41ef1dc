package smtp

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"fmt"
	"mime"
	"mime/quotedprintable"
	"strings"
	"time"

	"quorumta/mail"
	"quorumta/mail/encoded"
	fields "quorumta/mail/header"
	"quorumta/queue"
)

// journalLine is how many bytes of a subject or a Message-ID a journal report repeats: they have to
// fit into one line.
const journalLine = 900

// journalReport writes a report as Exchange does ([MS-XJRNL], section 2): a multipart/mixed with the
// field X-MS-Journal-Report, the envelope as text, and the message as message/rfc822.
//
//	Sender: ann@corp.example
//	Subject: Offer
//	Message-Id: <1@corp.example>
//	To: bob@shop.example
//	Cc: carl@corp.example, Expanded: sales@corp.example
//	Bcc: boss@corp.example
type journalReport struct {
	hostname   string
	postmaster mail.Address
	at         time.Time
	archives   []mail.Address

	message *queue.Submission
	header  fields.Header
	// members are the addresses that each recipient's mail comes to.
	members [][]mail.Address
	// submitted: the message comes from its author, so that we see all of its recipients.
	submitted bool
}

// journal is the report as the queue takes it. It comes from the postmaster, who gets it back whole
// if an archive bounces it after a next hop has taken it.
func (r *journalReport) journal() *queue.Journal {
	e := mail.Envelope{From: r.postmaster.InASCII(), Return: mail.ReturnFull, EightBit: r.message.Envelope.EightBit}
	e.UTF8 = !e.From.ASCII()
	for _, a := range r.archives {
		a = a.InASCII()
		e.Recipients = append(e.Recipients, mail.Recipient{Address: a, Notify: mail.NotifyFailure})
		e.UTF8 = e.UTF8 || !a.ASCII()
	}
	e.EightBit = e.EightBit || e.UTF8
	return &queue.Journal{Envelope: e, Subject: r.message.Subject, Frame: func(report, message mail.MessageID) queue.Frame {
		return r.frame(&e, report, message)
	}}
}

// frame writes all but the message.
func (r *journalReport) frame(e *mail.Envelope, report, message mail.MessageID) queue.Frame {
	// Nobody can know the boundary beforehand, so that no message has it.
	boundary, id := "=_"+rand.Text(), "<"+string(report)+"@"+r.hostname+">"
	date := r.at.UTC().Format("Mon, 2 Jan 2006 15:04:05 -0700")
	subject := inOneLine(encoded.Words(cmp.Or(r.header.Get("Subject").Text(), r.message.Subject)))
	var to []string
	for _, archive := range e.Recipients {
		to = append(to, "<"+archive.Address.String()+">")
	}
	encoding := "7bit"
	if e.EightBit {
		encoding = "8bit"
	}
	var b bytes.Buffer
	for _, f := range [][2]string{
		{"Received", "by " + r.hostname + " id " + string(report) + "; " + date},
		{"From", "<" + e.From.String() + ">"},
		{"To", strings.Join(to, ", ")},
		{"Subject", mime.QEncoding.Encode("utf-8", subject)},
		{"Date", date},
		{"Message-ID", id},
		{"Auto-Submitted", "auto-generated"},
		{"MIME-Version", "1.0"},
		{"Content-Type", `multipart/mixed; boundary="` + boundary + `"`},
		{"Content-Transfer-Encoding", encoding},
	} {
		b.WriteString(string(fields.Folded(f[0], f[1])))
	}
	fmt.Fprintf(&b, "X-MS-Journal-Report:\r\n\r\n--%s\r\n", boundary)
	writeText(&b, r.envelope(subject, message))
	fmt.Fprintf(&b, "\r\n--%s\r\nContent-Type: message/rfc822\r\nContent-Transfer-Encoding: %s\r\n\r\n", boundary, encoding)
	return queue.Frame{HeaderID: id, Before: b.Bytes(), After: []byte("\r\n--" + boundary + "--\r\n")}
}

// writeText writes a part of text. It is encoded only where it has to be: some archives read it as it is.
func writeText(b *bytes.Buffer, text []byte) {
	if !eightBit(text) {
		b.WriteString("Content-Type: text/plain; charset=us-ascii\r\nContent-Transfer-Encoding: 7bit\r\n\r\n")
		b.Write(text)
		return
	}
	b.WriteString("Content-Type: text/plain; charset=utf-8\r\nContent-Transfer-Encoding: quoted-printable\r\n\r\n")
	w := quotedprintable.NewWriter(b)
	_, _ = w.Write(text) // into memory
	_ = w.Close()
}

// envelope is the Envelope-Part ([MS-XJRNL], section 2.1). A message without a Message-ID is named
// by its queue id.
func (r *journalReport) envelope(subject string, id mail.MessageID) []byte {
	var b bytes.Buffer
	e := &r.message.Envelope
	headerID := inOneLine(cmp.Or(r.header.Get("Message-ID").Text(), r.message.HeaderID, "<"+string(id)+"@"+r.hostname+">"))
	fmt.Fprintf(&b, "Sender: %s\r\nSubject: %s\r\nMessage-Id: %s\r\n", cmp.Or(e.From.String(), "<>"), subject, headerID)
	addressed, unnamed := r.addressed(), "Recipient"
	if r.submitted {
		unnamed = "Bcc"
	}
	for i, to := range e.Recipients {
		// The original recipient is an address that was rewritten, here or before.
		original, forwarded := to.OriginalAddress()
		field := addressed[to.Address.Key()]
		if field == "" && forwarded {
			field = addressed[original.Key()]
		}
		members := r.members[i]
		if len(members) == 0 {
			members = []mail.Address{to.Address}
		}
		for _, member := range members {
			fmt.Fprintf(&b, "%s: %s", cmp.Or(field, unnamed), member)
			switch {
			case member.Key() != to.Address.Key():
				fmt.Fprintf(&b, ", Expanded: %s", to.Address)
			case forwarded:
				fmt.Fprintf(&b, ", Forwarded: %s", original)
			}
			b.WriteString("\r\n")
		}
	}
	return b.Bytes()
}

// addressed has the field of the header that names an address, by Address.Key.
func (r *journalReport) addressed() map[string]string {
	found := map[string]string{}
	for _, name := range []string{"Bcc", "Cc", "To"} { // the last one counts
		for _, f := range r.header.All(name) {
			value := f.Value()
			for _, m := range fields.Mailboxes(value) {
				if a, err := mail.ParseAddress(m.Address(value)); err == nil {
					found[a.Key()] = name
				}
			}
		}
	}
	return found
}

// inOneLine is a sender's text as a line of the envelope has it: it cannot begin another one.
func inOneLine(text string) string {
	text = mail.Printable(text[:min(len(text), 2*journalLine)])
	return strings.ToValidUTF8(text[:min(len(text), journalLine)], "")
}
