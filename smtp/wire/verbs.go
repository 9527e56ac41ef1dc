package wire

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	gosmtp "github.com/emersion/go-smtp"

	"quorumta/internal/textutil"
)

// handle dispatches one command. Each handler checks its own preconditions.
func (c *Conn) handle(cmd command) {
	switch cmd.verb {
	case "EHLO", "HELO":
		c.handleHello(cmd)
	case "MAIL":
		c.handleMail(cmd.arg)
	case "RCPT":
		c.handleRcpt(cmd.arg)
	case "DATA":
		c.handleData(cmd)
	case "BDAT":
		c.handleBDAT(cmd.arg)
	case "RSET":
		if c.requireNoArgument(cmd) {
			c.reset()
			c.replyStatus(250, 2, 0, 0, "Ok")
		}
	case "NOOP":
		c.replyStatus(250, 2, 0, 0, "Ok")
	case "QUIT":
		if c.tolerant || c.requireNoArgument(cmd) {
			c.replyStatus(221, 2, 0, 0, "Bye")
			c.closing = true
		}
	case "STARTTLS":
		c.startTLS(cmd)
	case "VRFY":
		c.replyStatus(252, 2, 1, 5, "Cannot verify the address, but will attempt delivery")
	case "HELP":
		c.replyStatus(214, 2, 0, 0, "See RFC 5321")
	case "AUTH":
		c.handleAuth(cmd.arg)
	case "EXPN", "ETRN":
		c.replyStatus(502, 5, 5, 1, "Command not implemented")
	default:
		if isHTTPVerb(cmd.verb) {
			c.replyStatus(521, 5, 5, 1, "This is a mail server, closing")
			return
		}
		c.handleUnknown(cmd)
	}
}

// handleUnknown replies to an unknown command, after offering it to the session.
func (c *Conn) handleUnknown(cmd command) {
	if c.session != nil {
		if err := c.session.Unknown(strings.TrimSpace(cmd.verb + " " + cmd.arg)); err != nil {
			c.replyError(err)
			return
		}
	}
	c.replyStatus(500, 5, 5, 2, "Command not recognized")
}

// requireNoArgument reports whether cmd has no argument, and replies 501 if it has one.
func (c *Conn) requireNoArgument(cmd command) bool {
	if cmd.arg == "" {
		return true
	}
	c.replyStatus(501, 5, 5, 4, cmd.verb+" takes no argument")
	return false
}

// handleHello handles EHLO and HELO by starting a new session.
func (c *Conn) handleHello(cmd command) {
	if c.tolerant {
		cmd.arg = repairHelloName(cmd.arg)
	}
	name, ok := parseHelloName(cmd.arg)
	if !ok {
		c.replyStatus(501, 5, 5, 4, cmd.verb+" requires a domain or an address literal")
		return
	}
	if !c.startSession(hello{name: name, extended: cmd.verb == "EHLO"}) {
		return
	}
	if !c.hello.extended {
		c.reply(250, gosmtp.NoEnhancedCode, c.o.Hostname)
		return
	}
	c.reply(250, gosmtp.NoEnhancedCode, c.o.Hostname+"\n"+strings.Join(c.extensions(), "\n"))
}

// startSession replaces the session with a new one. If it returns false, the reply has been sent.
func (c *Conn) startSession(h hello) bool {
	c.reset()
	c.logout()
	c.hello = h
	session, err := c.o.Backend.NewSession(c)
	if err != nil {
		c.replyError(err)
		return false
	}
	c.session = session
	return true
}

// extensions returns the extension lines of the EHLO reply. STARTTLS and AUTH precede lines that are always sent, because
// common monitoring probes look for "250-STARTTLS" and "250-AUTH", which do not match the last line.
func (c *Conn) extensions() []string {
	offers := c.offers()
	list := []string{
		"PIPELINING",
		fmt.Sprintf("SIZE %d", c.o.MaxMessageBytes),
		"8BITMIME",
		"SMTPUTF8",
		"CHUNKING",
		"DSN",
	}
	if c.o.TLS != nil && c.tls == nil {
		list = append(list, "STARTTLS")
	}
	if c.tls != nil {
		list = append(list, "REQUIRETLS") // RFC 8689, section 2: over TLS only
	}
	if c.isAuthAvailable() && c.login == "" {
		list = append(list, c.authExtension())
	}
	list = append(list, "ENHANCEDSTATUSCODES", fmt.Sprintf("LIMITS RCPTMAX=%d", c.o.MaxRecipients))
	list = slices.DeleteFunc(list, func(line string) bool {
		keyword, _, _ := strings.Cut(line, " ")
		return offers.Withholds(keyword)
	})
	return append(list, offers.Extensions(c.o.now())...)
}

// offers returns the client-specific extensions for this connection.
func (c *Conn) offers() Offers {
	offers := c.o.offers(c.ctx)
	offers.Auth = c.isAuthAvailable() || c.tolerant
	if c.allowsBareLF() {
		offers.Withheld = append(offers.Withheld, "CHUNKING") // such clients cannot be relied on to count bytes
	}
	return offers
}

// handleMail handles the MAIL command.
func (c *Conn) handleMail(arg string) {
	c.tx.declaredSize = 0
	switch {
	case !c.ensureSession():
		return
	case c.o.RequireTLS && c.tls == nil:
		c.replyStatus(530, 5, 7, 0, "Send STARTTLS first")
		return
	case c.tx.open:
		c.replyStatus(503, 5, 5, 1, "A mail transaction is already in progress")
		return
	}
	from, rest, ok := c.cutPath(arg, "FROM:")
	if !ok {
		c.replyStatus(501, 5, 5, 4, "Syntax: MAIL FROM:<address> [parameters]")
		return
	}
	offers := c.offers()
	opts, params, rejection := ParseMailParameters(rest, offers, c.o.now())
	if rejection != nil {
		c.replyError(rejection)
		return
	}
	c.tx.declaredSize = opts.Size
	switch {
	case opts.RequireTLS && c.tls == nil:
		c.replyError(unknownParameterReply())
		return
	case !opts.UTF8 && c.lacksSMTPUTF8(from, rest, offers):
		c.replyError(needsUTF8.reply())
		return
	case opts.Size > c.o.MaxMessageBytes:
		c.replyError(tooBig.reply())
		return
	}
	c.tx.params = params
	if err := c.session.Mail(from, opts); err != nil {
		c.replyError(err)
		return
	}
	c.tx = transaction{open: true, utf8: opts.UTF8, params: params, offers: offers}
	c.gate.set(false, c.conn)
	c.replyStatus(250, 2, 1, 0, "Ok")
}

// handleRcpt handles the RCPT command.
func (c *Conn) handleRcpt(arg string) {
	if !c.tx.open {
		c.replyStatus(503, 5, 5, 1, "Send MAIL first")
		return
	}
	to, rest, ok := c.cutPath(arg, "TO:")
	if !ok || to == "" {
		c.replyStatus(501, 5, 5, 4, "Syntax: RCPT TO:<address> [parameters]")
		return
	}
	if c.tx.recipients >= c.o.MaxRecipients {
		c.replyStatus(452, 4, 5, 3, "Too many recipients, send the rest in another transaction")
		return
	}
	opts, rejection := ParseRcptParameters(rest, c.tx.offers)
	switch {
	case rejection != nil:
		c.replyError(rejection)
		return
	case !c.tx.utf8 && c.lacksSMTPUTF8(to, rest, c.tx.offers):
		c.replyError(needsUTF8.reply())
		return
	}
	if err := c.session.Rcpt(to, opts); err != nil {
		if _, repeated := errors.AsType[RepeatedError](err); repeated {
			c.tx.repeats++
			c.tx.uncounted = c.tx.repeats < c.o.MaxRecipients
		}
		c.replyError(err)
		c.tx.uncounted = false
		return
	}
	c.tx.recipients++
	c.replyStatus(250, 2, 1, 5, "Ok")
}

// lacksSMTPUTF8 reports whether MAIL or RCPT must be rejected because the transaction did not declare SMTPUTF8.
// A tolerated client may omit the parameter unless the extension is withheld from it.
func (c *Conn) lacksSMTPUTF8(address, parameters string, offers Offers) bool {
	return !textutil.IsASCII(parameters) || (!textutil.IsASCII(address) && (!c.tolerant || offers.Withholds("SMTPUTF8")))
}

// requireRecipients reports whether the transaction is ready for content, and replies with an error if not.
func (c *Conn) requireRecipients() bool {
	switch {
	case !c.tx.open:
		c.replyStatus(503, 5, 5, 1, "Send MAIL first")
	case c.tx.recipients == 0:
		c.replyStatus(554, 5, 5, 1, "No valid recipients")
	default:
		return true
	}
	return false
}

// handleData handles the DATA command and the content that follows.
func (c *Conn) handleData(cmd command) {
	if !c.requireNoArgument(cmd) || !c.requireRecipients() {
		return
	}
	c.reply(354, gosmtp.NoEnhancedCode, "End data with <CR><LF>.<CR><LF>")
	c.in.useLargeBuffer()
	c.startTimeout(true)
	c.current = currentCommand{verb: "DOT"}
	d := newDotReader(&c.in, c.o.MaxMessageBytes, c.o.MaxLineBytes)
	d.doubledCR = cmd.doubledCR && c.repairsContent
	err := requireFullRead(c.session.Data(c.contentForSession(d, &d.validator)), d.done)
	if readErr := d.discardRest(c.discardLimit()); readErr != nil {
		c.abortContent(readErr, d.validator.violation)
		return
	}
	c.replyToContent(err, d.validator.violation)
}

// requireFullRead returns errUnread if a session accepted content without reading all of it, and err
// otherwise.
func requireFullRead(err error, fullyRead bool) error {
	if !fullyRead && isAccepted(err) {
		return errUnread
	}
	return err
}

// isAccepted reports whether the result of Session.Data accepts the message. In go-smtp, an SMTPError with a
// 2xx code is a custom success reply.
func isAccepted(err error) bool {
	var e *gosmtp.SMTPError
	return err == nil || (errors.As(err, &e) && e.Code/100 == 2)
}

// replyToContent replies at the end of the content and resets the transaction. A content fault takes
// precedence over the session's result.
func (c *Conn) replyToContent(err error, f protocolError) {
	if f == noError && isAccepted(err) {
		c.errorCount = 0
	}
	switch {
	case f != noError:
		c.replyError(f.reply())
	case err != nil:
		c.replyError(err)
	default:
		c.replyStatus(250, 2, 0, 0, "Ok")
	}
	c.reset()
}

// abortContent closes the connection after an error inside the content, since the start of the next command is
// unknown.
func (c *Conn) abortContent(err error, f protocolError) {
	if c.closing {
		return // the reason has already been sent
	}
	c.progress.inContent = true
	var e *gosmtp.SMTPError
	switch {
	case errors.As(err, &e):
		c.replyError(e)
	case err == errExcessData && f != noError:
		c.replyError(f.reply())
	case !c.handleReadError(err):
		c.out.err = err // the client is gone; suppress further replies
	}
	c.closing = true
}

// reset ends the transaction.
func (c *Conn) reset() {
	if c.session != nil && c.tx.open {
		c.session.Reset()
	}
	c.tx = transaction{}
	c.gate.set(true, c.conn)
}
