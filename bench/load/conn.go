package load

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"time"
)

// The stages of an SMTP transaction.
const (
	stageConnect = "connect"
	stageMail    = "mail"
	stageRcpt    = "rcpt"
	stageData    = "data"
	stageDot     = "dot"
)

// result is the outcome of one transaction attempt.
type result struct {
	stage    string
	code     int
	text     string
	rejected []string
	// sent is when the final dot was written, or zero if it was not.
	sent time.Time
	// err is set when there was no reply at this stage.
	err error
}

var errBadReply = errors.New("not an SMTP reply")

// conn is an SMTP connection after EHLO.
type conn struct {
	nc           net.Conn
	r            *bufio.Reader
	w            []byte
	pipelining   bool
	transactions int // transactions started
}

// dial connects and sends EHLO. On failure it returns a nil connection and a result that describes the
// failure.
func dial(ctx context.Context, o *Options, address string) (*conn, result) {
	fail := func(err error) (*conn, result) { return nil, result{stage: stageConnect, err: err} }
	deadline := time.Now().Add(o.ConnectTimeout)
	// A run that ends still finishes its current message, so ctx must not cancel the dial.
	dctx, cancel := context.WithDeadline(context.WithoutCancel(ctx), deadline)
	defer cancel()
	nc, err := o.Dial(dctx, address)
	if err != nil {
		return fail(err)
	}
	c := &conn{nc: nc, r: bufio.NewReaderSize(nc, 2048)}
	nc.SetDeadline(deadline)
	code, text, err := c.readReply()
	if err == nil && code == 220 {
		_, err = nc.Write([]byte("EHLO load.bench.example\r\n"))
		if err == nil {
			code, text, err = c.readEHLOReply()
		}
	}
	if err != nil {
		c.close(false)
		return fail(err)
	}
	if code != 250 {
		c.close(true)
		return nil, result{stage: stageConnect, code: code, text: text}
	}
	return c, result{}
}

// transact sends one message. If the result has an err, the connection is unusable.
func (c *conn) transact(o *Options, m message) result {
	c.transactions++
	c.nc.SetDeadline(time.Now().Add(o.CommandTimeout))
	r := c.sendEnvelope(o, m)
	if r.err != nil || r.code != 354 {
		if r.err == nil {
			r = c.reset(r)
		}
		return r
	}
	c.nc.SetDeadline(time.Now().Add(o.DotTimeout))
	if len(r.rejected) == len(m.to) {
		return c.abortData(r)
	}
	if _, err := m.writeTo(c.nc); err != nil {
		return result{stage: stageData, err: fmt.Errorf("sending the content: %w", err)}
	}
	r.stage = stageDot
	r.sent = time.Now()
	r.code, r.text, r.err = c.readReply()
	return r
}

// DSNParameters returns the parameters of MAIL and RCPT (RFC 3461) for the message with the given ID. A relay that
// has dropped one cannot derive it from the rest of the envelope.
func DSNParameters(id string) (mail, rcpt string) {
	return "RET=FULL ENVID=" + id, "NOTIFY=FAILURE ORCPT=rfc822;" + id + "@original.example"
}

// sendEnvelope sends MAIL, RCPT and DATA, pipelined if possible (RFC 2920). It returns the reply to DATA, or
// the earlier refusal that caused DATA to fail.
func (c *conn) sendEnvelope(o *Options, m message) result {
	from := o.From
	to := m.to
	mailEnd := ">"
	rcptEnd := ">"
	if o.DSN {
		mail, rcpt := DSNParameters(m.id)
		mailEnd += " " + mail
		rcptEnd += " " + rcpt
	}
	if c.pipelining {
		c.w = append(append(append(append(c.w[:0], "MAIL FROM:<"...), from...), mailEnd...), "\r\n"...)
		for _, a := range to {
			c.w = append(append(append(append(c.w, "RCPT TO:<"...), a...), rcptEnd...), "\r\n"...)
		}
		c.w = append(c.w, "DATA\r\n"...)
		if _, err := c.nc.Write(c.w); err != nil {
			return result{stage: stageMail, err: err}
		}
	}
	// Until a recipient is refused, this holds the reply to MAIL. With pipelining, c.command only reads the reply.
	firstRefusal := c.command(stageMail, "MAIL FROM:<", from, mailEnd)
	if firstRefusal.err != nil || (firstRefusal.code/100 != 2 && !c.pipelining) {
		return firstRefusal
	}
	var refused []string
	for _, a := range to {
		r := c.command(stageRcpt, "RCPT TO:<", a, rcptEnd)
		if r.err != nil {
			return r
		}
		if r.code/100 != 2 {
			refused = append(refused, a)
			if firstRefusal.code/100 == 2 {
				firstRefusal = r
			}
		}
	}
	if len(refused) == len(to) && !c.pipelining {
		firstRefusal.rejected = refused
		return firstRefusal
	}
	r := c.command(stageData, "DATA", "", "")
	if r.err == nil && (len(refused) == len(to) || (firstRefusal.code/100 != 2 && r.code != 354)) {
		// The earlier refusal is more informative than the reply to DATA.
		r.stage = firstRefusal.stage
		r.text = firstRefusal.text
		if r.code != 354 {
			r.code = firstRefusal.code
		}
	}
	r.rejected = refused
	return r
}

// command sends a command unless it was pipelined, and reads its reply.
func (c *conn) command(stage, verb, argument, end string) result {
	if !c.pipelining {
		c.w = append(append(append(append(c.w[:0], verb...), argument...), end...), "\r\n"...)
		if _, err := c.nc.Write(c.w); err != nil {
			return result{stage: stage, err: err}
		}
	}
	code, text, err := c.readReply()
	return result{stage: stage, code: code, text: text, err: err}
}

// abortData sends a lone dot when the server accepted DATA but no recipient (RFC 2920, section 3.1). The result keeps
// the rejected recipients of r, and is a failure even if the server accepts the dot.
func (c *conn) abortData(r result) result {
	if _, err := c.nc.Write([]byte(".\r\n")); err != nil {
		return result{stage: stageData, err: err}
	}
	code, text, err := c.readReply()
	if code/100 == 2 {
		code = 554
		text = "accepted without recipients"
	}
	return result{stage: stageRcpt, code: code, text: text, rejected: r.rejected, err: err}
}

// reset sends RSET after the refusal r, unless it was a 421. It returns r or the I/O error.
func (c *conn) reset(r result) result {
	if r.code == 421 {
		return r
	}
	if _, err := c.nc.Write([]byte("RSET\r\n")); err != nil {
		return result{stage: r.stage, err: err}
	}
	if _, _, err := c.readReply(); err != nil {
		return result{stage: r.stage, err: err}
	}
	return r
}

// readReply reads a reply and returns its code and the text of its last line.
func (c *conn) readReply() (code int, text string, err error) {
	return c.readReplyLines(func([]byte) {})
}

// readEHLOReply reads the reply to EHLO and records whether it offers PIPELINING.
func (c *conn) readEHLOReply() (code int, text string, err error) {
	return c.readReplyLines(func(line []byte) {
		if bytes.EqualFold(line, []byte("PIPELINING")) {
			c.pipelining = true
		}
	})
}

// readReplyLines reads a reply and calls onLine with the text of every line.
func (c *conn) readReplyLines(onLine func([]byte)) (code int, text string, err error) {
	for {
		line, err := c.r.ReadSlice('\n')
		if err != nil {
			return 0, "", err
		}
		line = bytes.TrimRight(line, "\r\n")
		if len(line) < 3 {
			return 0, "", errBadReply
		}
		code, err = strconv.Atoi(string(line[:3]))
		if err != nil || code < 200 || code > 599 {
			return 0, "", errBadReply
		}
		if len(line) == 3 {
			return code, "", nil
		}
		onLine(line[4:])
		if line[3] == ' ' {
			return code, string(line[4:]), nil
		}
	}
}

// close closes the connection, after QUIT if sendQuit is true.
func (c *conn) close(sendQuit bool) {
	if sendQuit {
		c.nc.SetDeadline(time.Now().Add(time.Second))
		if _, err := c.nc.Write([]byte("QUIT\r\n")); err == nil {
			// Wait for the reply, because a server counts a connection reset as an error.
			c.readReply()
		}
	}
	c.nc.Close()
}
