package milter

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"strings"

	"quorumta/mail"
	"quorumta/mail/header"
	"quorumta/policy"
	"quorumta/policy/filter"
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
	// skippedCommand is the command (header or body) that the milter wants no more of.
	skippedCommand byte
	// body is the replacement body, or nil.
	body *body
	// recipientsByKey indexes the recipients by normalized address. It is built on demand.
	recipientsByKey map[string][]mail.Address
}

// startData sends the DATA command and starts buffering the header.
func (sc *scan) startData() error {
	sc.head = make([]byte, 0, 4<<10)
	return sc.sendMessageCommand(noData, noReplyData, cmdData, sc.macros(atData, sc.mail, mail.Address{}))
}

// sendMessageCommand sends a command about the message and records the response, unless the milter is done with the
// message or skips that command. skipFlag and noReplyFlag are the protocol flags with which the milter declines the
// command or its response.
func (sc *scan) sendMessageCommand(skipFlag, noReplyFlag uint32, command byte, macros string, data ...string) error {
	if sc.done || sc.skippedCommand == command {
		return nil
	}
	resp, err := sc.command(skipFlag, noReplyFlag, command, macros, data...)
	if err != nil {
		return err
	}
	if resp.skip {
		sc.skippedCommand = command
	}
	sc.verdict = resp.Decision
	sc.done = resp.accepted || resp.Verdict != ""
	return nil
}

// Write implements filter.Scan. It buffers the header until it is complete, sends it, and then streams the body in
// chunks. Data that the milter no longer wants is discarded.
func (sc *scan) Write(p []byte) (int, error) {
	n := len(p)
	if sc.head != nil && !sc.done {
		// The empty line that ends the header may start in the previous write.
		from := max(0, len(sc.head)-len("\n\r"))
		sc.head = append(sc.head, p...)
		end := findBodyOffset(sc.head, from)
		switch {
		case end < 0 && len(sc.head) > maxHeaderBytes:
			return 0, fmt.Errorf("%w: %w", filter.ErrCannotScan, header.ErrTooLong)
		case end < 0:
			return n, nil
		}
		p = sc.head[end:]
		if err := sc.sendHeader(sc.head[:end]); err != nil {
			return 0, sc.Fail(err)
		}
	}
	for len(p) > 0 && sc.skippedCommand != cmdBody && !sc.done {
		piece := p[:min(len(p), maxChunkBytes)]
		p = p[len(piece):]
		if err := sc.sendBodyChunk(piece); err != nil {
			return 0, sc.Fail(err)
		}
	}
	return n, nil
}

// findBodyOffset returns the offset of the body, after the first empty line, or -1 if that has not arrived. Bytes
// before from have already been searched.
func findBodyOffset(b []byte, from int) int {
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
func (sc *scan) sendHeader(head []byte) error {
	sc.head = nil
	h, err := header.Read(bufio.NewReader(bytes.NewReader(head)), len(head))
	if err != nil {
		return err
	}
	for _, f := range h {
		if !filter.IsVisible(f, maxDataBytes(sc.protocolFlags)) {
			continue
		}
		value := strings.ReplaceAll(f.Value(), "\r\n", "\n")
		if sc.protocolFlags&leadingSpace == 0 {
			value = strings.TrimPrefix(value, " ")
		}
		if err := sc.sendMessageCommand(noHeaders, noReplyHeaders, cmdHeader, "", cString(f.Name()), cString(value)); err != nil {
			return err
		}
	}
	return sc.sendMessageCommand(noEndOfHeader, noReplyEndOfHeader, cmdEndOfHeader, sc.macros(atEndOfHeader, sc.mail, mail.Address{}))
}

// sendBodyChunk sends a chunk of the body and records the response.
func (sc *scan) sendBodyChunk(p []byte) error {
	if sc.protocolFlags&noBody != 0 {
		sc.skippedCommand = cmdBody
		return nil
	}
	_, _ = sc.out.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(p)+1)), cmdBody))
	if _, err := sc.out.Write(p); err != nil {
		return err
	}
	if sc.protocolFlags&noReplyBody != 0 {
		return nil
	}
	response, text, err := sc.receive()
	if err != nil {
		return err
	}
	x, err := sc.parseResponse(response, text)
	if err != nil {
		return err
	}
	if x.skip {
		sc.skippedCommand = cmdBody
	}
	sc.verdict = x.Decision
	sc.done = x.accepted || x.Verdict != ""
	return nil
}

// Finish implements filter.Scan. It sends any buffered header, ends the message unless the milter has already decided,
// and keeps the session for reuse.
func (sc *scan) Finish(ctx context.Context) (filter.Finding, error) {
	sc.BindContext(ctx)
	if sc.head != nil {
		if err := sc.sendHeader(sc.head); err != nil {
			return filter.Finding{}, sc.Fail(err)
		}
	}
	f := filter.Finding{Decision: sc.verdict}
	if !sc.done {
		var err error
		f, err = sc.endMessage()
		if err != nil {
			return filter.Finding{}, sc.Fail(err)
		}
		sc.inMessage = false
	}
	sc.storeForReuse(sc.owner, sc.mail)
	sc.session = nil
	return f, nil
}

// endMessage sends the end of the message, and reads modifications up to the final verdict.
func (sc *scan) endMessage() (f filter.Finding, err error) {
	if names := sc.macros(atEndOfMessage, sc.mail, mail.Address{}); names != "" {
		sc.send(cmdMacro, string(rune(cmdEndOfMessage)), names)
	}
	sc.send(cmdEndOfMessage)
	for total := 0; ; {
		response, data, err := sc.receive()
		if err != nil {
			return f, err
		}
		if response == respBody {
			if sc.body == nil {
				sc.body = &body{dir: sc.owner.dir}
				f.Body = sc.body.open
			}
			if err := sc.body.add(data); err != nil {
				return f, err
			}
			continue
		}
		total += len(data) + 1
		if total > maxChangeBytes {
			return f, sc.ProtocolError(fmt.Sprintf("more than %d bytes of modifications", maxChangeBytes))
		}
		known, err := sc.recordModification(&f, response, data)
		switch {
		case err != nil:
			return f, err
		case known:
			continue
		}
		x, err := sc.parseResponse(response, data)
		if x.Verdict != "" {
			f.Decision = x.Decision
		}
		return f, err
	}
}

// errIncompleteModification reports a modification request with missing arguments.
var errIncompleteModification = errors.New("the milter sent an incomplete modification request")

// recordModification adds a modification request to f. It returns false if the response is of another kind.
func (sc *scan) recordModification(f *filter.Finding, response byte, data []byte) (bool, error) {
	headerIndex := 0
	// These two requests start with a 4-byte header index.
	if response == respInsHeader || response == respChgHeader {
		if len(data) < 4 {
			return false, sc.ProtocolError(errIncompleteModification.Error())
		}
		headerIndex = int(min(binary.BigEndian.Uint32(data), maxChangeBytes))
		data = data[4:]
	}
	args := splitCStrings(data)
	switch response {
	case respAddHeader, respInsHeader, respChgHeader:
		if len(args) < 2 || !header.IsName(args[0]) {
			return false, sc.ProtocolError(errIncompleteModification.Error())
		}
		e := filter.Edit{Kind: filter.EditAdd, Index: headerIndex, Name: args[0], Value: args[1], MaxFieldSize: maxDataBytes(sc.protocolFlags)}
		if sc.protocolFlags&leadingSpace == 0 && e.Value != "" {
			e.Value = " " + e.Value
		}
		switch response {
		case respInsHeader:
			e.Kind = filter.EditInsert
		case respChgHeader:
			e.Kind = filter.EditReplace
		}
		f.Edits = append(f.Edits, e)
		return true, nil
	case respQuarantine:
		f.Found = mail.Printable(args[0])
		f.Decision = policy.Decision{Verdict: policy.Hold}
		return true, nil
	case respSender, respAddRcpt, respAddRcptArgs, respDelRcpt: // envelope changes are handled below
	default:
		return false, nil
	}
	address, err := sc.parseAddress(args[0])
	switch {
	case err != nil || (address.IsNull() && response != respSender):
		return false, sc.ProtocolError("invalid address " + args[0])
	case response == respSender:
		f.Sender = &address
		f.Parameters.Mail = ""
		if len(args) > 1 {
			f.Parameters.Mail = args[1]
		}
	case response == respDelRcpt:
		f.RemoveRecipient(address)
		for _, recipient := range sc.matchingRecipients(address) {
			f.RemoveRecipient(recipient)
		}
	default:
		f.AddRecipient(address)
		if response == respAddRcptArgs && len(args) > 1 {
			f.SetRcptParameters(address, args[1])
		}
	}
	return true, nil
}

// matchingRecipients returns the recipients that are equivalent to a. Milters may return an address in
// lowercase or without quotes.
func (sc *scan) matchingRecipients(a mail.Address) []mail.Address {
	if sc.recipientsByKey == nil {
		sc.recipientsByKey = map[string][]mail.Address{}
		for _, r := range sc.mail.Envelope.Recipients {
			sc.recipientsByKey[r.Address.Key()] = append(sc.recipientsByKey[r.Address.Key()], r.Address)
		}
	}
	return sc.recipientsByKey[a.Key()]
}

// parseAddress parses an address from a milter. Angle brackets are optional, and the domain defaults to our
// host name.
func (sc *scan) parseAddress(s string) (mail.Address, error) {
	s = strings.TrimSuffix(strings.TrimPrefix(strings.TrimSpace(s), "<"), ">")
	if s != "" && !strings.Contains(s, "@") {
		s += "@" + sc.mail.Client.Hostname
	}
	return mail.ParseAddress(s)
}

// Close implements filter.Scan.
func (sc *scan) Close() error {
	if sc.body != nil {
		sc.body.close()
	}
	if sc.session == nil {
		return nil
	}
	return sc.session.Close()
}
