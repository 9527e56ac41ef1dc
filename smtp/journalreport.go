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
	"quorumta/mail/header"
	"quorumta/queue/intake"
)

// maxJournalLineBytes is the number of bytes of a subject or Message-ID that a journal report quotes. They must fit on
// one line.
const maxJournalLineBytes = 900

// journalReport builds a journal report in Exchange's format ([MS-XJRNL], section 2): a multipart/mixed
// message with an X-MS-Journal-Report header, the envelope as text, and the original as message/rfc822.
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

	message *intake.Submission
	header  header.Header
	// members holds the expansion of each recipient.
	members [][]mail.Address
	// submitted is set if the message comes from its author, so that the envelope has all of its recipients.
	submitted bool
}

// build returns the report for the queue. Its sender is the postmaster, who gets the full report back if an
// archive bounces it after a next hop accepted it.
func (r *journalReport) build() *intake.Journal {
	e := mail.Envelope{From: r.postmaster.ToASCII(), Return: mail.ReturnFull, EightBit: r.message.Envelope.EightBit}
	e.UTF8 = !e.From.IsASCII()
	for _, a := range r.archives {
		a = a.ToASCII()
		e.Recipients = append(e.Recipients, mail.Recipient{Address: a, Notify: mail.NotifyFailure})
		e.UTF8 = e.UTF8 || !a.IsASCII()
	}
	e.EightBit = e.EightBit || e.UTF8
	return &intake.Journal{Envelope: e, Subject: r.message.Subject, Frame: func(report, message mail.MessageID) intake.Frame {
		return r.frame(&e, report, message)
	}}
}

// frame returns the parts of the report before and after the original message.
func (r *journalReport) frame(e *mail.Envelope, report, message mail.MessageID) intake.Frame {
	// The boundary is random, so no message can contain it.
	boundary := "=_" + rand.Text()
	id := "<" + string(report) + "@" + r.hostname + ">"
	date := r.at.UTC().Format("Mon, 2 Jan 2006 15:04:05 -0700")
	subject := sanitizeLine(header.DecodeWords(cmp.Or(r.header.Get("Subject").Text(), r.message.Subject)))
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
		b.WriteString(string(header.NewFoldedField(f[0], f[1])))
	}
	b.WriteString("X-MS-Journal-Report:\r\n")
	parts := mail.MultipartWriter{Out: &b, Boundary: boundary}
	writeTextPart(parts, r.envelopePart(subject, message))
	parts.BeginPart("message/rfc822", "Content-Transfer-Encoding: "+encoding)
	return intake.Frame{HeaderID: id, Before: b.Bytes(), After: parts.ClosingDelimiter()}
}

// writeTextPart writes a text/plain part. It encodes only 8-bit text, because some archives do not decode the
// part.
func writeTextPart(parts mail.MultipartWriter, text []byte) {
	if !hasEightBit(text) {
		parts.BeginPart("text/plain; charset=us-ascii", "Content-Transfer-Encoding: 7bit")
		parts.Out.Write(text)
		return
	}
	parts.BeginPart("text/plain; charset=utf-8", "Content-Transfer-Encoding: quoted-printable")
	w := quotedprintable.NewWriter(parts.Out)
	_, _ = w.Write(text) // writes to memory
	_ = w.Close()
}

// envelopePart returns the Envelope-Part ([MS-XJRNL], section 2.1). A message without a Message-ID is
// identified by its queue ID.
func (r *journalReport) envelopePart(subject string, id mail.MessageID) []byte {
	var b bytes.Buffer
	e := &r.message.Envelope
	headerID := sanitizeLine(cmp.Or(r.header.Get("Message-ID").Text(), r.message.HeaderID, "<"+string(id)+"@"+r.hostname+">"))
	fmt.Fprintf(&b, "Sender: %s\r\nSubject: %s\r\nMessage-Id: %s\r\n", cmp.Or(e.From.String(), "<>"), subject, headerID)
	addressed := r.recipientHeaders()
	unnamed := "Recipient"
	if r.submitted {
		unnamed = "Bcc"
	}
	for i, to := range e.Recipients {
		// An original recipient means that the address was rewritten, here or upstream.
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

// recipientHeaders maps the Address.Key of each address in To, Cc or Bcc to the name of that header.
func (r *journalReport) recipientHeaders() map[string]string {
	found := map[string]string{}
	for _, name := range []string{"Bcc", "Cc", "To"} { // later names take precedence
		for _, f := range r.header.All(name) {
			value := f.Value()
			for _, m := range header.Mailboxes(value) {
				if a, err := mail.ParseAddress(m.Address(value)); err == nil {
					found[a.Key()] = name
				}
			}
		}
	}
	return found
}

// sanitizeLine truncates untrusted text and makes it printable, so that it cannot start another line of the
// envelope part.
func sanitizeLine(text string) string {
	text = mail.Printable(text[:min(len(text), 2*maxJournalLineBytes)])
	return strings.ToValidUTF8(text[:min(len(text), maxJournalLineBytes)], "")
}
