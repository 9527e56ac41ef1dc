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
	// maxHeaderBytes limits the header that is sent to a milter, and maxChangeBytes the modifications that it
	// returns, apart from a replacement body.
	maxHeaderBytes = 1 << 20
	maxChangeBytes = 1 << 20
	// maxChunkBytes is the largest body chunk that all milters accept.
	maxChunkBytes = 1<<16 - 1
)

// scan passes one message to a milter.
type scan struct {
	*session // nil after Finish has succeeded
	owner    *Filter
	mail     *filter.Mail
	// head buffers the header. It is nil once the header has been sent.
	head []byte
	// skip is the command (header or body) that the milter wants no more of.
	skip byte
	// body is the replacement body, or nil.
	body *body
	// byKey indexes the recipients by normalized address. It is built on demand.
	byKey map[string][]mail.Address
}

// startData sends the DATA command and starts buffering the header.
func (l *scan) startData() error {
	l.head = make([]byte, 0, 4<<10)
	return l.step(noData, quietData, cmdData, l.macros(atData, l.mail, mail.Address{}))
}

// step sends a command about the message and records the response, unless the milter is done with the message
// or skips that command.
func (l *scan) step(without, quiet uint32, command byte, macros string, data ...string) error {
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
	l.verdict, l.done = x.Decision, x.accepted || x.Do != ""
	return nil
}

// Write implements filter.Scan.
func (l *scan) Write(p []byte) (int, error) {
	n := len(p)
	if l.head != nil && !l.done {
		from := max(0, len(l.head)-len("\n\r"))
		l.head = append(l.head, p...)
		end := headEnd(l.head, from)
		switch {
		case end < 0 && len(l.head) > maxHeaderBytes:
			return 0, fmt.Errorf("%w: %w", filter.ErrRefused, header.ErrTooLong)
		case end < 0:
			return n, nil
		}
		p = l.head[end:]
		if err := l.sendHeader(l.head[:end]); err != nil {
			return 0, l.Fail(err)
		}
	}
	for len(p) > 0 && l.skip != cmdBody && !l.done {
		piece := p[:min(len(p), maxChunkBytes)]
		p = p[len(piece):]
		if err := l.sendBodyChunk(piece); err != nil {
			return 0, l.Fail(err)
		}
	}
	return n, nil
}

// headEnd returns the offset of the body, after the first empty line, or -1 if that has not arrived. Bytes
// before from have already been searched.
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

// sendHeader sends the header fields and the end of the header. It omits malformed lines, and fields too long
// for the milter, since a signing milter would sign a truncated field. As in Sendmail and Postfix, values have
// no final CRLF and are folded with LF.
func (l *scan) sendHeader(head []byte) error {
	l.head = nil
	h, err := header.Read(bufio.NewReader(bytes.NewReader(head)), len(head))
	if err != nil {
		return err
	}
	for _, f := range h {
		if !filter.Shown(f, maxDataBytes(l.steps)) {
			continue
		}
		value := strings.ReplaceAll(f.Value(), "\r\n", "\n")
		if l.steps&leadingBlank == 0 {
			value = strings.TrimPrefix(value, " ")
		}
		if err := l.step(noHeaders, quietHeaders, cmdHeader, "", cString(f.Name()), cString(value)); err != nil {
			return err
		}
	}
	return l.step(noHeadEnd, quietHeadEnd, cmdHeadEnd, l.macros(atHeadEnd, l.mail, mail.Address{}))
}

// sendBodyChunk sends a chunk of the body and records the response.
func (l *scan) sendBodyChunk(p []byte) error {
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
	x, err := l.parseResponse(answer, text)
	if err != nil {
		return err
	}
	if x.skip {
		l.skip = cmdBody
	}
	l.verdict, l.done = x.Decision, x.accepted || x.Do != ""
	return nil
}

// Finish implements filter.Scan.
func (l *scan) Finish(ctx context.Context) (filter.Finding, error) {
	l.BindContext(ctx)
	if l.head != nil {
		if err := l.sendHeader(l.head); err != nil {
			return filter.Finding{}, l.Fail(err)
		}
	}
	f := filter.Finding{Decision: l.verdict}
	if !l.done {
		var err error
		if f, err = l.endMessage(); err != nil {
			return filter.Finding{}, l.Fail(err)
		}
		l.inMessage = false
	}
	l.park(l.owner, l.mail)
	l.session = nil
	return f, nil
}

// endMessage sends the end of the message, and reads modifications up to the final verdict.
func (l *scan) endMessage() (f filter.Finding, err error) {
	if names := l.macros(atEnd, l.mail, mail.Address{}); names != "" {
		l.send(cmdMacro, string(rune(cmdEnd)), names)
	}
	l.send(cmdEnd)
	for said := 0; ; {
		answer, data, err := l.receive()
		if err != nil {
			return f, err
		}
		if answer == respBody {
			if l.body == nil {
				l.body = &body{dir: l.owner.dir}
				f.Body = l.body.open
			}
			if err := l.body.add(data); err != nil {
				return f, err
			}
			continue
		}
		if said += len(data) + 1; said > maxChangeBytes {
			return f, l.ProtocolError(fmt.Sprintf("more than %d bytes of modifications", maxChangeBytes))
		}
		known, err := l.recordModification(&f, answer, data)
		switch {
		case err != nil:
			return f, err
		case known:
			continue
		}
		x, err := l.parseResponse(answer, data)
		if x.Do != "" {
			f.Decision = x.Decision
		}
		return f, err
	}
}

// errChange reports a modification request with missing arguments.
var errChange = errors.New("the milter sent an incomplete modification request")

// recordModification adds a modification request to f. It returns false if the response is of another kind.
func (l *scan) recordModification(f *filter.Finding, answer byte, data []byte) (bool, error) {
	at := 0
	if answer == respInsHeader || answer == respChgHeader {
		if len(data) < 4 {
			return false, l.ProtocolError(errChange.Error())
		}
		at, data = int(min(binary.BigEndian.Uint32(data), maxChangeBytes)), data[4:]
	}
	words := splitCStrings(data)
	switch answer {
	case respAddHeader, respInsHeader, respChgHeader:
		if len(words) < 2 || !header.IsName(words[0]) {
			return false, l.ProtocolError(errChange.Error())
		}
		e := filter.Edit{Do: filter.Add, At: at, Name: words[0], Value: words[1], Most: maxDataBytes(l.steps)}
		if l.steps&leadingBlank == 0 && e.Value != "" {
			e.Value = " " + e.Value
		}
		switch answer {
		case respInsHeader:
			e.Do = filter.Insert
		case respChgHeader:
			e.Do = filter.Replace
		}
		f.Edits = append(f.Edits, e)
		return true, nil
	case respQuarantine:
		f.Found, f.Decision = mail.Printable(words[0]), policy.Decision{Do: policy.Hold}
		return true, nil
	case respSender, respAddRcpt, respAddRcptArgs, respDelRcpt:
	default:
		return false, nil
	}
	a, err := l.parseAddress(words[0])
	switch {
	case err != nil || a.IsNull() && answer != respSender:
		return false, l.ProtocolError("invalid address " + words[0])
	case answer == respSender:
		f.Sender, f.Parameters.Mail = &a, ""
		if len(words) > 1 {
			f.Parameters.Mail = words[1]
		}
	case answer == respDelRcpt:
		f.RemoveRecipient(a)
		for _, same := range l.matchingRecipients(a) {
			f.RemoveRecipient(same)
		}
	default:
		if f.AddRecipient(a); answer == respAddRcptArgs && len(words) > 1 {
			f.SetRcptParameters(a, words[1])
		}
	}
	return true, nil
}

// matchingRecipients returns the recipients that are equivalent to a. Milters may return an address in
// lowercase or without quotes.
func (l *scan) matchingRecipients(a mail.Address) []mail.Address {
	if l.byKey == nil {
		l.byKey = map[string][]mail.Address{}
		for _, r := range l.mail.Envelope.Recipients {
			l.byKey[r.Address.Key()] = append(l.byKey[r.Address.Key()], r.Address)
		}
	}
	return l.byKey[a.Key()]
}

// parseAddress parses an address from a milter. Angle brackets are optional, and the domain defaults to our
// host name.
func (l *scan) parseAddress(s string) (mail.Address, error) {
	s = strings.TrimSuffix(strings.TrimPrefix(strings.TrimSpace(s), "<"), ">")
	if s != "" && !strings.Contains(s, "@") {
		s += "@" + l.mail.Client.Hostname
	}
	return mail.ParseAddress(s)
}

// Close implements filter.Scan.
func (l *scan) Close() error {
	if l.body != nil {
		l.body.close()
	}
	if l.session == nil {
		return nil
	}
	return l.session.Close()
}
