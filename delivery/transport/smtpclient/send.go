package smtpclient

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"quorumta/delivery/transport"
	"quorumta/internal/crlf"
	"quorumta/internal/tracing"
	"quorumta/mail"
)

// pipelineDepth is how many commands are written before their replies are read. It is small enough that the
// buffers cannot fill up and deadlock (RFC 2920, section 3.1).
const pipelineDepth = 100

// Send runs one mail transaction. On failure it returns a *transport.Error, closes the connection, and the
// Result holds the replies received so far. Otherwise the connection can be reused unless it is Closed, for
// example after a final 421.
func (c *Conn) Send(ctx context.Context, m *transport.Message) (transport.Result, error) {
	c.watchContext(ctx)
	res := transport.Result{Rcpts: make([]mail.Reply, len(m.Recipients))}
	if err := c.resyncBeforeBDAT(m); err != nil {
		return res, err
	}
	content := m.Content
	if rejection, ok := c.checkServerSupport(m, &content); ok {
		res.Mail = rejection
		return res, nil
	}
	if !c.rejectUTF8Recipients(m, &res) {
		return res, nil
	}
	chunked := c.useBDAT(m)
	isFirstTransaction := !c.used
	c.used = true
	if err := c.sendEnvelope(m, chunked, &res); err != nil {
		if isFirstTransaction && c.rejectedBeforeClose(&res, err) {
			return res, nil
		}
		return res, err
	}
	switch {
	case !res.Mail.Positive() && res.Data.Code == 354:
		// This server might deliver to the recipients it accepted if we sent a dot.
		c.Close()
		return res, nil
	case !res.Mail.Positive():
		return res, c.abortTransaction(&res, isFirstTransaction)
	case chunked && res.AnyRcptAccepted():
		return res, c.sendBDAT(m, content, &res)
	case res.Data.Code == 354 && res.AnyRcptAccepted():
		return res, c.sendData(m, content, &res)
	case res.Data.Code == 354 && c.o.LMTP:
		// RFC 2033, section 4.2, requires 503 here, since the dot would get no reply.
		return res, c.fail(transport.PhaseData, res.Data, fmt.Errorf("%w: it accepted DATA without a recipient", transport.ErrProtocol))
	case res.Data.Code == 354:
		// The server accepted DATA without recipients, so send an empty message (RFC 2920, section 3.1).
		if err := c.sendEmptyMessage(); err != nil {
			return res, err
		}
	case res.Data.Positive():
		return res, c.fail(transport.PhaseData, res.Data, fmt.Errorf("%w: it replied to DATA with %d", transport.ErrProtocol, res.Data.Code))
	}
	return res, c.abortTransaction(&res, isFirstTransaction)
}

// rejectedBeforeClose reports whether the server rejected the sender or all recipients before closing the
// connection, in which case those replies stand.
func (c *Conn) rejectedBeforeClose(res *transport.Result, err error) bool {
	var e *transport.Error
	if !errors.As(err, &e) || (!e.IsConnectionLost() && e.Reply.Code != 421) {
		return false
	}
	for _, r := range res.Rcpts {
		if !isRejection(r) {
			return isRejection(res.Mail)
		}
	}
	return true
}

// abortTransaction ends a transaction that did not get past the envelope. On a reused connection, the
// rejection counts only after RSET has confirmed that it was not a leftover reply to an earlier message.
func (c *Conn) abortTransaction(res *transport.Result, first bool) error {
	c.needsReset = true
	if first {
		return nil
	}
	reply, _, err := c.commandStep("smtp.rset", "RSET", c.o.Timeouts.Hello)
	if err == nil && reply.Positive() {
		c.needsReset = false
		return nil
	}
	res.Mail = mail.Reply{}
	res.Data = mail.Reply{}
	clear(res.Rcpts)
	return c.fail(transport.PhaseMail, reply, cmp.Or(err, errReset))
}

// errReset means that state from the previous transaction may leak into the next.
var errReset = fmt.Errorf("%w: it rejected RSET", transport.ErrProtocol)

// checkServerSupport returns a locally generated rejection if the server cannot take m: it is too large (RFC
// 1870, section 6.1), or needs REQUIRETLS (RFC 8689, section 4.2.1), DELIVERBY (RFC 2852, section 4.1.4) or
// SMTPUTF8 (RFC 6531, section 3.5). If it inspects the header, it replaces *content with a reader that still
// starts at the beginning.
func (c *Conn) checkServerSupport(m *transport.Message, content *io.Reader) (mail.Reply, bool) {
	if c.ext.MaxSize > 0 && m.Size > c.ext.MaxSize {
		text := fmt.Sprintf("message size of %d bytes exceeds the server's limit of %d", m.Size, c.ext.MaxSize)
		return transport.UnsentReply(552, "5.3.4", text), true
	}
	if m.RequireTLS && !m.From.IsNull() && !c.requireTLS(m) {
		return transport.UnsentReply(550, "5.7.30", "message needs REQUIRETLS, which the server does not offer"), true
	}
	if text := c.deliverByProblem(m); text != "" {
		return transport.UnsentReply(550, "5.4.7", text), true
	}
	if !m.UTF8 || c.ext.UTF8 {
		return mail.Reply{}, false
	}
	head := bufio.NewReaderSize(m.Content, 64<<10)
	*content = head
	if hasNonASCIIHeader(head) || !m.From.ToASCII().IsASCII() {
		return transport.UnsentReply(553, "5.6.7", "message needs SMTPUTF8, which the server does not offer"), true
	}
	return mail.Reply{}, false
}

// rejectUTF8Recipients gives a local rejection to each recipient that needs SMTPUTF8 if the server lacks it
// (RFC 6531, section 3.5). Domains are converted to A-labels first. It reports whether any recipient is left.
func (c *Conn) rejectUTF8Recipients(m *transport.Message, res *transport.Result) bool {
	left := len(m.Recipients)
	for i := range m.Recipients {
		if !c.ext.UTF8 && !m.Recipients[i].Address.ToASCII().IsASCII() {
			res.Rcpts[i] = transport.UnsentReply(553, "5.6.7", "the address needs SMTPUTF8, which the server does not offer")
			left--
		}
	}
	return left > 0
}

// hasNonASCIIHeader peeks at the header and reports whether it has non-ASCII characters.
func hasNonASCIIHeader(content *bufio.Reader) bool {
	header, _ := content.Peek(content.Size())
	if end := bytes.Index(header, []byte("\r\n\r\n")); end >= 0 {
		header = header[:end]
	}
	return bytes.ContainsFunc(header, func(r rune) bool { return r >= 0x80 })
}

// useSMTPUTF8 reports whether m is sent with SMTPUTF8 (RFC 6531, section 3.4): the server offers it, and the
// sender requested it or an address needs it, for example after alias expansion. A non-ASCII domain alone does
// not.
func (c *Conn) useSMTPUTF8(m *transport.Message) bool {
	if !c.ext.UTF8 || m.UTF8 {
		return c.ext.UTF8
	}
	return !m.From.ToASCII().IsASCII() || slices.ContainsFunc(m.Recipients, func(r mail.Recipient) bool {
		return !r.Address.ToASCII().IsASCII()
	})
}

// step is a command and the place to store its reply.
type step struct {
	phase transport.Phase
	line  string
	reply *mail.Reply
}

// envelopeSteps returns the commands of a transaction up to and including DATA, or up to the first BDAT.
func (c *Conn) envelopeSteps(m *transport.Message, chunked bool, res *transport.Result) []step {
	steps := make([]step, 0, len(m.Recipients)+3)
	if c.needsReset {
		steps = append(steps, step{transport.PhaseMail, "RSET", new(mail.Reply)})
		c.needsReset = false
	}
	smtputf8 := c.useSMTPUTF8(m)
	steps = append(steps, step{transport.PhaseMail, c.mailCommand(m, smtputf8), &res.Mail})
	for i := range m.Recipients {
		if res.Rcpts[i].Code != 0 {
			continue // already rejected locally
		}
		r := m.Recipients[i]
		if !smtputf8 {
			r.Address = r.Address.ToASCII()
		}
		steps = append(steps, step{transport.PhaseRcpt, c.rcptCommand(&r), &res.Rcpts[i]})
	}
	if chunked {
		return steps
	}
	return append(steps, step{transport.PhaseData, "DATA", &res.Data})
}

// sendEnvelope sends the envelope commands, pipelined if possible, and stores their replies in res.
func (c *Conn) sendEnvelope(m *transport.Message, chunked bool, res *transport.Result) error {
	batchSize := 1
	if c.ext.Pipelining {
		batchSize = pipelineDepth
	}
	steps := c.envelopeSteps(m, chunked, res)
	for len(steps) > 0 && !shouldSkip(steps[0], res) {
		if c.hasUnread() {
			reply, err := c.readUnsolicited()
			return c.fail(steps[0].phase, reply, err)
		}
		n := min(batchSize, len(steps))
		for _, s := range steps[:n] {
			c.writeCommand(s.line)
		}
		if err := c.w.Flush(); err != nil {
			return c.fail(steps[0].phase, c.readReplyAfterWriteError(), err)
		}
		for _, s := range steps[:n] {
			reply, err := c.readStep(s.spanName(), c.timeoutFor(s.phase))
			*s.reply = reply
			if err != nil || reply.Code == 421 {
				return c.fail(s.phase, reply, err)
			}
			if s.line == "RSET" && !reply.Positive() {
				return c.fail(s.phase, reply, errReset)
			}
		}
		steps = steps[n:]
	}
	return nil
}

// shouldSkip reports whether earlier rejections make it useless to send s.
func shouldSkip(s step, res *transport.Result) bool {
	switch s.phase {
	case transport.PhaseRcpt:
		return !res.Mail.Positive()
	case transport.PhaseData:
		return !res.AnyRcptAccepted()
	}
	return false
}

// timeoutFor returns the reply timeout for an envelope phase.
func (c *Conn) timeoutFor(p transport.Phase) time.Duration {
	switch p {
	case transport.PhaseRcpt:
		return c.o.Timeouts.Rcpt
	case transport.PhaseData:
		return c.o.Timeouts.Data
	}
	return c.o.Timeouts.Mail
}

// sendData sends the content after DATA and ends the message. Buffered content is written together with the
// dot.
func (c *Conn) sendData(m *transport.Message, content io.Reader, res *transport.Result) error {
	var err error
	out := crlf.Writer{W: c.w, StuffDots: true}
	span := c.startStep("smtp.content")
	c.transcript.beginConfidential("[content withheld]")
	buf := c.contentBuffer()
	if m.Size > blockSize && c.canBurst() {
		buf = make([]byte, min(m.Size, burstSize)) // not kept, because the connection may become idle
	}
	c.interruptible = true
	res.SentBytes, err = copyContent(&out, content, buf)
	c.interruptible = false
	endStep(span, mail.Reply{}, err)
	switch {
	case err == nil:
		return c.endMessage(m, res, ".")
	case errors.As(err, new(sourceError)):
		return c.fail(transport.PhaseContent, mail.Reply{}, err)
	}
	return c.handleInterruption(res, err)
}

// endMessage calls BeforeDot, sends terminator (the dot or BDAT 0 LAST) and reads the final replies.
func (c *Conn) endMessage(m *transport.Message, res *transport.Result, terminator string) error {
	if m.BeforeDot != nil {
		if err := m.BeforeDot(); err != nil {
			return c.fail(transport.PhaseContent, mail.Reply{}, sourceError{err})
		}
	}
	res.DotSent = true
	c.writeCommand(terminator)
	start := time.Now()
	err := c.w.Flush()
	tracing.RecordWait(c.ctx, "smtp.content", start) // the end of the content was still buffered
	if err != nil {
		// A failed write has not sent its last byte.
		res.DotSent = false
		return c.handleInterruption(res, err)
	}
	if c.o.LMTP {
		if err := c.readLMTPReplies(res); err != nil {
			return err
		}
		return c.checkNoExtraReplies(res)
	}
	res.Final, err = c.readStep("smtp.dot", c.o.Timeouts.Dot)
	if err != nil {
		return c.fail(transport.PhaseDot, mail.Reply{}, err)
	}
	if res.Final.Code == 421 {
		c.Close()
	}
	return c.checkNoExtraReplies(res)
}

// sendEmptyMessage ends a DATA phase that has no accepted recipients.
func (c *Conn) sendEmptyMessage() error {
	reply, err := c.command(".", c.o.Timeouts.Data)
	if err != nil || reply.Code == 421 {
		return c.fail(transport.PhaseData, reply, err)
	}
	return nil
}

// readReplyAfterWriteError waits up to a second for a reply that explains a failed write. It returns a zero reply if
// there is none.
func (c *Conn) readReplyAfterWriteError() mail.Reply {
	reply, _, err := c.readReplyWithin(time.Second)
	if err != nil {
		return mail.Reply{}
	}
	return reply
}

// mailCommand returns the MAIL command with the parameters that the server supports.
func (c *Conn) mailCommand(m *transport.Message, smtputf8 bool) string {
	var b strings.Builder
	b.Grow(len("MAIL FROM:<@> SIZE=18446744073709551615 BODY=8BITMIME") + len(m.From.Local) + len(m.From.Domain))
	from := m.From
	if !smtputf8 {
		from = from.ToASCII()
	}
	b.WriteString("MAIL FROM:<")
	b.WriteString(from.String())
	b.WriteString(">")
	if c.ext.SupportsSize {
		b.WriteString(" SIZE=")
		b.WriteString(strconv.FormatInt(m.Size, 10))
	}
	if c.ext.EightBit && m.EightBit {
		b.WriteString(" BODY=8BITMIME")
	}
	if smtputf8 {
		b.WriteString(" SMTPUTF8")
	}
	if c.requireTLS(m) {
		b.WriteString(" REQUIRETLS")
	}
	if c.ext.Priority && m.Priority != 0 {
		b.WriteString(" MT-PRIORITY=" + strconv.Itoa(int(m.Priority)))
	}
	if c.ext.DeliverBy > 0 && m.DeliverBy != nil {
		b.WriteString(" BY=" + formatDeliverBy(m.DeliverBy))
	}
	if c.ext.DSN {
		switch m.Return {
		case mail.ReturnHeaders:
			b.WriteString(" RET=HDRS")
		case mail.ReturnFull:
			b.WriteString(" RET=FULL")
		}
		if m.EnvID != "" {
			b.WriteString(" ENVID=" + mail.EncodeXText(m.EnvID))
		}
	}
	return b.String()
}

// deliverByProblem returns why the server cannot honor m's return-mode deadline, or "" if it can. An LMTP
// server delivers immediately and needs no DELIVERBY.
func (c *Conn) deliverByProblem(m *transport.Message) string {
	d := m.DeliverBy
	switch {
	case d == nil || !d.Return || (c.o.LMTP && c.ext.DeliverBy == 0):
		return ""
	case c.ext.DeliverBy == 0:
		return "message has a delivery deadline, but the server does not offer DELIVERBY"
	case d.Remaining.Truncate(time.Second) < c.ext.DeliverBy:
		return fmt.Sprintf("the delivery deadline is in %v, but the server requires at least %v", d.Remaining.Truncate(time.Second), c.ext.DeliverBy)
	}
	return ""
}

// formatDeliverBy returns the BY parameter: the remaining seconds, which may be negative in notify mode, and
// the mode (RFC 2852, section 4).
func formatDeliverBy(d *transport.Deadline) string {
	const maxSeconds = 999_999_999
	mode := ";N"
	if d.Return {
		mode = ";R"
	}
	if d.Trace {
		mode += "T"
	}
	return strconv.Itoa(min(max(int(math.Floor(d.Remaining.Seconds())), -maxSeconds), maxSeconds)) + mode
}

// requireTLS reports whether m is sent with REQUIRETLS. The extension is valid only over TLS (RFC 8689,
// section 2).
func (c *Conn) requireTLS(m *transport.Message) bool {
	return m.RequireTLS && c.ext.RequireTLS && c.tls != nil
}

// rcptCommand returns the RCPT command with the parameters that the server supports.
func (c *Conn) rcptCommand(r *mail.Recipient) string {
	line := "RCPT TO:<" + r.Address.String() + ">"
	if !c.ext.DSN {
		return line
	}
	if r.Notify != 0 {
		line += " NOTIFY=" + formatNotify(r.Notify)
	}
	if original := mail.EncodeORCPT(r.Original); original != "" {
		line += " ORCPT=" + original
	}
	return line
}

// formatNotify returns the value of the NOTIFY parameter.
func formatNotify(n mail.Notify) string {
	if n&mail.NotifyNever != 0 {
		return "NEVER"
	}
	var words []string
	for _, w := range []struct {
		n    mail.Notify
		word string
	}{{mail.NotifySuccess, "SUCCESS"}, {mail.NotifyFailure, "FAILURE"}, {mail.NotifyDelay, "DELAY"}} {
		if n&w.n != 0 {
			words = append(words, w.word)
		}
	}
	return strings.Join(words, ",")
}
