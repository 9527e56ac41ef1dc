package wire

import (
	"context"
	"encoding/base64"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	gosmtp "github.com/emersion/go-smtp"
)

const (
	// maxAuthLine is the maximum length of an AUTH line, including CRLF (RFC 4954, section 4).
	maxAuthLine = 12288
	// loginTimeout limits one authentication over all backends.
	loginTimeout = 90 * time.Second
	// failureDelay is the additional delay after each failed login. maxFailures of them close the connection.
	failureDelay = time.Second
	maxFailures  = 4
)

// mechanismExternal is the SASL mechanism of clients that are identified without a password.
const mechanismExternal = "EXTERNAL"

// Login returns the authenticated user, or "". Neither RSET nor EHLO clears it.
func (c *Conn) Login() string { return c.login }

// Mechanism returns the SASL mechanism. It is meaningful only if Login is not empty.
func (c *Conn) Mechanism() string { return c.mechanism }

// LoginTime returns the time of the client's password login, or the zero time.
func (c *Conn) LoginTime() time.Time { return c.loggedInAt }

// SetLogin sets the login of a client that is known without a password. It must be called before Serve.
func (c *Conn) SetLogin(login string) {
	c.login = login
	c.mechanism = mechanismExternal
}

// AllowPlaintextAuth lets the client authenticate without TLS, unless Options.RequireTLS is set. It must be called
// before Serve.
func (c *Conn) AllowPlaintextAuth() {
	c.plaintextAuth = !c.o.RequireTLS
	c.in.allowsAuthLines = c.isAuthAvailable()
}

// isAuthAvailable reports whether AUTH is offered.
func (c *Conn) isAuthAvailable() bool { return c.o.Login != nil && (c.tls != nil || c.plaintextAuth) }

// discardPasswordLogin undoes a successful AUTH. What a client said before STARTTLS must not carry over into the
// TLS session (RFC 3207, section 4.2).
func (c *Conn) discardPasswordLogin() {
	if !c.loggedInAt.IsZero() {
		c.login = ""
		c.loggedInAt = time.Time{}
	}
}

// handleAuth handles AUTH (RFC 4954). The client's password never appears in logs or replies.
func (c *Conn) handleAuth(arg string) {
	c.claimedUser = ""
	switch {
	case c.o.Login == nil:
		c.replyStatus(502, 5, 5, 1, "Command not implemented")
	case c.tls == nil && c.o.RequireTLS:
		c.replyStatus(530, 5, 7, 0, "Send STARTTLS first")
	case !c.isAuthAvailable():
		c.replyStatus(538, 5, 7, 11, "Authentication requires TLS")
	case !c.hello.extended && !c.tolerant:
		c.replyStatus(503, 5, 5, 1, "Send EHLO first")
	case !c.ensureSession(): // ensureSession has replied
	case c.login != "":
		c.replyStatus(503, 5, 5, 1, "Already authenticated")
	case c.tx.open:
		c.replyStatus(503, 5, 5, 1, "AUTH is not allowed during a mail transaction")
	default:
		mechanism, initial, _ := strings.Cut(arg, " ")
		initial = strings.Trim(initial, " ")
		c.mechanism = strings.ToUpper(mechanism)
		if c.mechanism == mechanismExternal {
			c.authExternal(initial)
		} else if name, password, ok := c.readCredentials(initial); ok {
			c.checkPassword(name, password)
		}
	}
}

// authExtension returns the AUTH line of the EHLO reply.
func (c *Conn) authExtension() string {
	if c.certificateLogin() != "" {
		return "AUTH PLAIN LOGIN EXTERNAL"
	}
	return "AUTH PLAIN LOGIN"
}

// certificateLogin returns the login that the client's certificate entitles it to, or "".
func (c *Conn) certificateLogin() string {
	if c.o.CertificateLogin == nil || c.tls == nil {
		return ""
	}
	return c.o.CertificateLogin(c.tls)
}

// authExternal authenticates the client by its certificate (RFC 4422, appendix A).
func (c *Conn) authExternal(initial string) {
	login := c.certificateLogin()
	if login == "" {
		c.replyStatus(504, 5, 5, 4, "No authorized client certificate was presented; use PLAIN or LOGIN")
		return
	}
	as, ok := c.readSASLResponse(initial, "")
	if !ok {
		return
	}
	if as != "" && !strings.EqualFold(as, login) { // acting as another user is not supported
		c.claimedUser = login
		c.rejectLogin()
	} else {
		c.login = login
		c.replyStatus(235, 2, 7, 0, "Authentication successful")
	}
}

// readCredentials runs the PLAIN or LOGIN exchange. If ok is false, the failure has already been handled.
func (c *Conn) readCredentials(initial string) (name, password string, ok bool) {
	switch c.mechanism {
	case "PLAIN":
		message, ok := c.readSASLResponse(initial, "")
		if !ok {
			return "", "", false
		}
		// RFC 4616: authzid, authcid, password. Acting as another user is not supported.
		parts := strings.Split(message, "\x00")
		if len(parts) != 3 {
			c.replyStatus(501, 5, 5, 2, "Malformed PLAIN response: expected a user name and a password, each preceded by NUL")
			return "", "", false
		}
		if parts[0] != "" && !strings.EqualFold(parts[0], parts[1]) {
			// The empty password makes the login fail.
			return parts[1], "", true
		}
		return parts[1], parts[2], true
	case "LOGIN":
		name, ok = c.readSASLResponse(initial, "Username:")
		if ok {
			password, ok = c.readSASLResponse("", "Password:")
		}
		return name, password, ok
	}
	c.replyStatus(504, 5, 5, 4, "Unsupported authentication mechanism; use PLAIN or LOGIN")
	return "", "", false
}

// readSASLResponse returns the decoded initial response, or sends the challenge and reads one. If it returns
// false, the failure has already been handled.
func (c *Conn) readSASLResponse(initial, challenge string) (string, bool) {
	switch initial {
	case "":
		c.reply(334, gosmtp.NoEnhancedCode, base64.StdEncoding.EncodeToString([]byte(challenge)))
		c.startTimeout(false)
		line, err := c.trimLine(c.in.readLine(maxAuthLine))
		switch err {
		case nil: // the line is decoded below
		case errTooLong:
			c.replyStatus(500, 5, 5, 6, "Authentication line is too long")
			return "", false
		case errBareLF, errBareCR, errNUL:
			c.replyStatus(501, 5, 5, 2, "Syntax error: "+err.Error())
			return "", false
		default:
			if !c.handleReadError(err) {
				c.out.err = err // the client is gone; suppress further replies
			}
			c.closing = true
			return "", false
		}
		initial = string(line)
	case "=": // RFC 4954, section 4: an empty response
		initial = ""
	}
	if initial == "*" {
		c.replyStatus(501, 5, 7, 0, "Authentication canceled")
		return "", false
	}
	text, err := base64.StdEncoding.DecodeString(initial)
	if err != nil {
		c.replyStatus(501, 5, 5, 2, "Invalid base64 data")
		return "", false
	}
	return string(text), true
}

// checkPassword verifies the credentials and sends the reply. It blocks only this connection.
func (c *Conn) checkPassword(name, password string) {
	if c.out.flush() != nil {
		c.closing = true
		return
	}
	if c.o.IsSecret != nil && c.o.IsSecret(name) {
		name = ""
	}
	if isValidUserName(name) {
		c.claimedUser = name
	}
	login := ""
	err := error(nil)
	if isValidUserName(name) && password != "" && !strings.Contains(password, "\x00") {
		ctx, cancel := context.WithTimeout(c.ctx, loginTimeout)
		login, err = c.o.Login(ctx, name, password)
		cancel()
	}
	switch {
	case err != nil:
		c.replyStatus(454, 4, 7, 0, "Temporary authentication failure, try again later")
	case login == "":
		c.rejectLogin()
	default:
		c.login = login
		c.loggedInAt = time.Now()
		c.replyStatus(235, 2, 7, 0, "Authentication successful")
	}
}

// isValidUserName reports whether s is non-empty UTF-8 without control characters, and thus safe to log.
func isValidUserName(s string) bool {
	return s != "" && utf8.ValidString(s) && !strings.ContainsFunc(s, unicode.IsControl)
}

// rejectLogin replies to a failed login after an increasing delay, to slow down password guessing.
func (c *Conn) rejectLogin() {
	c.failedLogins++
	timer := time.NewTimer(time.Duration(c.failedLogins) * failureDelay)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-c.ctx.Done():
	}
	c.replyStatus(535, 5, 7, 8, "Invalid user name or password")
	if c.failedLogins >= maxFailures {
		c.replyStatus(421, 4, 7, 0, "Too many failed logins, closing")
	}
}
