package milter

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"strings"

	"quorumta/internal/policy"
	"quorumta/internal/policy/filter"
	"quorumta/mail"
	"quorumta/mail/header"
)

const (
	// mostHeader is the longest header that is shown, in octets, and mostChanges how much a
	// milter may say of changes beside a new body.
	mostHeader  = 1 << 20
	mostChanges = 1 << 20
	// mostPiece is the largest piece of a body that is shown: all milters take it.
	mostPiece = 1<<16 - 1
)

// look is a milter at work on one message.
type look struct {
	*talk // nil once it is over
	of    *Filter
	mail  *filter.Mail
	// head is the header as far as it is here; nil once the milter has it.
	head []byte
	// skip is a command of which the milter wants no more: it has seen enough of the fields,
	// or of the body.
	skip byte
	// body is the new one.
	body *body
	// spelt are the recipients by their keys, once somebody asks.
	spelt map[string][]mail.Address
}

// data says that the content begins.
func (l *look) data() error {
	l.head = make([]byte, 0, 4<<10)
	return l.step(noData, quietData, cmdData, l.macros(atData, l.mail, mail.Address{}))
}

// step sends a command about the message, unless the milter has decided about that.
func (l *look) step(without, quiet uint32, command byte, macros string, data ...string) error {
	if l.done || l.skip == command {
		return nil
	}
	x, err := l.command(without, quiet, command, macros, data...)
	if err != nil {
		return err
	}
	if x.skip {
		l.skip = command
	}
	l.verdict, l.done = x.Decision, x.enough || x.Do != ""
	return nil
}

// Write implements filter.Look.
func (l *look) Write(p []byte) (int, error) {
	n := len(p)
	if l.head != nil && !l.done {
		from := max(0, len(l.head)-len("\n\r"))
		l.head = append(l.head, p...)
		end := headEnd(l.head, from)
		switch {
		case end < 0 && len(l.head) > mostHeader:
			return 0, fmt.Errorf("%w: %w", filter.ErrRefused, header.ErrTooLong)
		case end < 0:
			return n, nil
		}
		p = l.head[end:]
		if err := l.fields(l.head[:end]); err != nil {
			return 0, l.Bad(err)
		}
	}
	for len(p) > 0 && l.skip != cmdBody && !l.done {
		piece := p[:min(len(p), mostPiece)]
		p = p[len(piece):]
		if err := l.piece(piece); err != nil {
			return 0, l.Bad(err)
		}
	}
	return n, nil
}

// headEnd is where the body begins, behind the first empty line; -1 while that is not here.
// Nothing before from ends a header.
func headEnd(b []byte, from int) int {
	empty := func(at int) int {
		for _, line := range []string{"\n", "\r\n"} {
			if bytes.HasPrefix(b[at:], []byte(line)) {
				return at + len(line)
			}
		}
		return -1
	}
	if end := empty(0); end > 0 {
		return end
	}
	for at := from; ; at++ {
		i := bytes.IndexByte(b[at:], '\n')
		if i < 0 {
			return -1
		}
		at += i
		if end := empty(at + 1); end > 0 {
			return end
		}
	}
}

// fields shows the header. Lines that are no fields are not shown, nor fields for which the
// milter has no room: one that signs would sign half of it. A value ends without CRLF, and has
// LF where it is folded, as Sendmail and Postfix have it.
func (l *look) fields(head []byte) error {
	l.head = nil
	h, err := header.Read(bufio.NewReader(bytes.NewReader(head)), len(head))
	if err != nil {
		return err
	}
	for _, f := range h {
		if !filter.Shown(f, mostData(l.steps)) {
			continue
		}
		value := strings.ReplaceAll(f.Value(), "\r\n", "\n")
		if l.steps&leadingBlank == 0 {
			value = strings.TrimPrefix(value, " ")
		}
		if err := l.step(noHeaders, quietHeaders, cmdHeader, "", text(f.Name()), text(value)); err != nil {
			return err
		}
	}
	return l.step(noHeadEnd, quietHeadEnd, cmdHeadEnd, l.macros(atHeadEnd, l.mail, mail.Address{}))
}

// piece shows a piece of the body.
func (l *look) piece(p []byte) error {
	if l.steps&noBody != 0 {
		l.skip = cmdBody
		return nil
	}
	_, _ = l.out.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(p)+1)), cmdBody))
	if _, err := l.out.Write(p); err != nil {
		return err
	}
	if l.steps&quietBody != 0 {
		return nil
	}
	answer, text, err := l.receive()
	if err != nil {
		return err
	}
	x, err := l.read(answer, text)
	if err != nil {
		return err
	}
	if x.skip {
		l.skip = cmdBody
	}
	l.verdict, l.done = x.Decision, x.enough || x.Do != ""
	return nil
}

// Finish implements filter.Look.
func (l *look) Finish(ctx context.Context) (filter.Finding, error) {
	l.Until(ctx)
	if l.head != nil {
		if err := l.fields(l.head); err != nil {
			return filter.Finding{}, l.Bad(err)
		}
	}
	f := filter.Finding{Decision: l.verdict}
	if !l.done {
		var err error
		if f, err = l.end(); err != nil {
			return filter.Finding{}, l.Bad(err)
		}
		l.telling = false
	}
	l.keep(l.of, l.mail)
	l.talk = nil
	return f, nil
}

// end says that the message is whole, and reads what is to be changed until the verdict.
func (l *look) end() (f filter.Finding, err error) {
	if names := l.macros(atEnd, l.mail, mail.Address{}); names != "" {
		l.send(cmdMacro, string(rune(cmdEnd)), names)
	}
	l.send(cmdEnd)
	for said := 0; ; {
		answer, data, err := l.receive()
		if err != nil {
			return f, err
		}
		if answer == sayBody {
			if l.body == nil {
				l.body = &body{dir: l.of.dir}
				f.Body = l.body.open
			}
			if err := l.body.add(data); err != nil {
				return f, err
			}
			continue
		}
		if said += len(data) + 1; said > mostChanges {
			return f, l.Nonsense(fmt.Sprintf("more than %d bytes of modifications", mostChanges))
		}
		known, err := l.change(&f, answer, data)
		switch {
		case err != nil:
			return f, err
		case known:
			continue
		}
		x, err := l.read(answer, data)
		if x.Do != "" {
			f.Decision = x.Decision
		}
		return f, err
	}
}

// errChange: a change has less than it needs.
var errChange = errors.New("incomplete modification request")

// change notes what a milter wants changed; false where the answer is none of that.
func (l *look) change(f *filter.Finding, answer byte, data []byte) (bool, error) {
	at := 0
	if answer == sayInsHeader || answer == sayChgHeader {
		if len(data) < 4 {
			return false, l.Nonsense(errChange.Error())
		}
		at, data = int(min(binary.BigEndian.Uint32(data), mostChanges)), data[4:]
	}
	words := texts(data)
	switch answer {
	case sayAddHeader, sayInsHeader, sayChgHeader:
		if len(words) < 2 || !header.IsName(words[0]) {
			return false, l.Nonsense(errChange.Error())
		}
		e := filter.Edit{Do: filter.Add, At: at, Name: words[0], Value: words[1], Most: mostData(l.steps)}
		if l.steps&leadingBlank == 0 && e.Value != "" {
			e.Value = " " + e.Value
		}
		switch answer {
		case sayInsHeader:
			e.Do = filter.Insert
		case sayChgHeader:
			e.Do = filter.Replace
		}
		f.Edits = append(f.Edits, e)
		return true, nil
	case sayQuarantine:
		f.Found, f.Decision = mail.Printable(words[0]), policy.Decision{Do: policy.Hold}
		return true, nil
	case saySender, sayAddRcpt, sayAddRcptArgs, sayDelRcpt:
	default:
		return false, nil
	}
	a, err := l.address(words[0])
	switch {
	case err != nil || a.IsNull() && answer != saySender:
		return false, l.Nonsense("invalid address " + words[0])
	case answer == saySender:
		f.Sender, f.Parameters.Mail = &a, ""
		if len(words) > 1 {
			f.Parameters.Mail = words[1]
		}
	case answer == sayDelRcpt:
		f.RemoveRecipient(a)
		for _, same := range l.alike(a) {
			f.RemoveRecipient(same)
		}
	default:
		if f.AddRecipient(a); answer == sayAddRcptArgs && len(words) > 1 {
			f.With(a, words[1])
		}
	}
	return true, nil
}

// alike are the recipients whose addresses mean the same as one: milters write them in small letters, or
// without quotes.
func (l *look) alike(a mail.Address) []mail.Address {
	if l.spelt == nil {
		l.spelt = map[string][]mail.Address{}
		for _, r := range l.mail.Envelope.Recipients {
			l.spelt[r.Address.Key()] = append(l.spelt[r.Address.Key()], r.Address)
		}
	}
	return l.spelt[a.Key()]
}

// address reads one as milters write it: with < and > or without, and without a domain where
// that is ours.
func (l *look) address(s string) (mail.Address, error) {
	s = strings.TrimSuffix(strings.TrimPrefix(strings.TrimSpace(s), "<"), ">")
	if s != "" && !strings.Contains(s, "@") {
		s += "@" + l.mail.Client.Hostname
	}
	return mail.ParseAddress(s)
}

// Close implements filter.Look.
func (l *look) Close() error {
	if l.body != nil {
		l.body.close()
	}
	if l.talk == nil {
		return nil
	}
	return l.talk.Close()
}
