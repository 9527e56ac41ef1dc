package wire

import (
	"context"
	"crypto/tls"
	"encoding/base64"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	gosmtp "github.com/emersion/go-smtp"
)

const (
	// longestAuth is the longest line of a login in octets, with its CR LF (RFC 4954,
	// section 4).
	longestAuth = 12288
	// loginTime is how long all who are asked about a login may take.
	loginTime = 90 * time.Second
	// failureRest is what a client waits longer after each login that fails, and
	// mostFailures end its connection.
	failureRest  = time.Second
	mostFailures = 4
)

// external is the mechanism of who is known without a password.
const external = "EXTERNAL"

// identity is what the client has shown of itself beyond its hello, and what it may do.
type identity struct {
	tls   *tls.ConnectionState // nil in the clear
	login string
	// mechanism is how it has logged in (RFC 4422).
	mechanism string
	since     time.Time // when it has logged in by a password; zero: it has not
	failures  int       // logins that did not fit
	mended    bool      // its lines may end with LF alone
}

// Login is who the client has logged in as, "" for nobody. Neither RSET nor another
// EHLO ends that.
func (c *Conn) Login() string { return c.login }

// Mechanism is how the client has logged in; it means nothing where nobody has.
func (c *Conn) Mechanism() string { return c.mechanism }

// LoggedIn is when the client has logged in by a password; the zero time where it has not.
func (c *Conn) LoggedIn() time.Time { return c.since }

// Identify says who the client is where that is known without its password. It is called
// before Serve.
func (c *Conn) Identify(login string) { c.login, c.mechanism = login, external }

// mayLogIn reports whether AUTH can be used: passwords are taken over TLS alone.
func (c *Conn) mayLogIn() bool { return c.o.Login != nil && c.tls != nil }

// auth answers AUTH (RFC 4954). What a client says then is in no log and no reply.
func (c *Conn) auth(arg string) {
	switch {
	case c.o.Login == nil:
		c.give(502, 5, 5, 1, "Command not implemented")
	case c.tls == nil && c.o.RequireTLS:
		c.give(530, 5, 7, 0, "Send STARTTLS first")
	case c.tls == nil:
		c.give(538, 5, 7, 11, "Authentication requires TLS")
	case c.session == nil || !c.hello.extended:
		c.give(503, 5, 5, 1, "Send EHLO first")
	case c.login != "":
		c.give(503, 5, 5, 1, "Already authenticated")
	case c.tx.open:
		c.give(503, 5, 5, 1, "AUTH is not allowed during a mail transaction")
	default:
		mechanism, initial, _ := strings.Cut(arg, " ")
		initial = strings.Trim(initial, " ")
		c.mechanism = strings.ToUpper(mechanism)
		if c.mechanism == external {
			c.external(initial)
		} else if name, password, ok := c.credentials(initial); ok {
			c.logIn(name, password)
		}
	}
}

// mechanisms are the ways to log in, as EHLO offers them.
func (c *Conn) mechanisms() string {
	if c.certified() != "" {
		return "AUTH PLAIN LOGIN EXTERNAL"
	}
	return "AUTH PLAIN LOGIN"
}

// certified is who the client is by its certificate, if it can log in by that.
func (c *Conn) certified() string {
	if c.o.Certified == nil || c.tls == nil {
		return ""
	}
	return c.o.Certified(c.tls)
}

// external logs the client in as whom its certificate names (RFC 4422, appendix A).
func (c *Conn) external(initial string) {
	login := c.certified()
	if login == "" {
		c.give(504, 5, 5, 4, "No authorized client certificate was presented; use PLAIN or LOGIN")
		return
	}
	as, ok := c.response(initial, "")
	switch {
	case !ok:
	case as != "" && !strings.EqualFold(as, login): // one acts for nobody else here
		c.wrongLogin()
	default:
		c.login = login
		c.give(235, 2, 7, 0, "Authentication successful")
	}
}

// credentials asks for name and password; ok is false where the client has an answer.
func (c *Conn) credentials(initial string) (name, password string, ok bool) {
	switch c.mechanism {
	case "PLAIN":
		message, ok := c.response(initial, "")
		if !ok {
			return "", "", false
		}
		// RFC 4616: for whom, who, password. One acts for nobody else here.
		parts := strings.Split(message, "\x00")
		if len(parts) != 3 {
			c.give(501, 5, 5, 2, "Malformed PLAIN response: expected a user name and a password, each preceded by NUL")
			return "", "", false
		}
		if parts[0] != "" && !strings.EqualFold(parts[0], parts[1]) {
			return "", "", true
		}
		return parts[1], parts[2], true
	case "LOGIN":
		if name, ok = c.response(initial, "Username:"); ok {
			password, ok = c.response("", "Password:")
		}
		return name, password, ok
	}
	c.give(504, 5, 5, 4, "Unsupported authentication mechanism; use PLAIN or LOGIN")
	return "", "", false
}

// response is what the client answers to a challenge, if it has not said it with the
// command.
func (c *Conn) response(initial, challenge string) (string, bool) {
	switch initial {
	case "":
		c.reply(334, gosmtp.NoEnhancedCode, base64.StdEncoding.EncodeToString([]byte(challenge)))
		c.waitFor(false)
		line, err := c.in.line(longestAuth)
		switch err {
		case nil:
		case errTooLong:
			c.give(500, 5, 5, 6, "Authentication line is too long")
			return "", false
		case errBareLF, errBareCR, errNUL:
			c.give(501, 5, 5, 2, "Syntax error: "+err.Error())
			return "", false
		default:
			if !c.broken(err) {
				c.out.err = err // nobody hears what would be said now
			}
			c.closing = true
			return "", false
		}
		initial = string(line)
	case "=": // RFC 4954, section 4: an empty one
		initial = ""
	}
	if initial == "*" {
		c.give(501, 5, 7, 0, "Authentication canceled")
		return "", false
	}
	text, err := base64.StdEncoding.DecodeString(initial)
	if err != nil {
		c.give(501, 5, 5, 2, "Invalid base64 data")
		return "", false
	}
	return string(text), true
}

// logIn has the login checked. Others do not wait for that.
func (c *Conn) logIn(name, password string) {
	if c.out.flush() != nil {
		c.closing = true
		return
	}
	login, err := "", error(nil)
	if isName(name) && password != "" && !strings.Contains(password, "\x00") {
		ctx, cancel := context.WithTimeout(c.ctx, loginTime)
		login, err = c.o.Login(ctx, name, password)
		cancel()
	}
	switch {
	case err != nil:
		c.give(454, 4, 7, 0, "Temporary authentication failure, try again later")
	case login == "":
		c.wrongLogin()
	default:
		c.login, c.since = login, time.Now()
		c.give(235, 2, 7, 0, "Authentication successful")
	}
}

// isName reports whether a name can be anybody's: it may stand in logs later.
func isName(s string) bool {
	return s != "" && utf8.ValidString(s) && !strings.ContainsFunc(s, unicode.IsControl)
}

// wrongLogin answers a login that does not fit, later each time: passwords are not
// guessed here.
func (c *Conn) wrongLogin() {
	c.failures++
	rest := time.NewTimer(time.Duration(c.failures) * failureRest)
	defer rest.Stop()
	select {
	case <-rest.C:
	case <-c.ctx.Done():
	}
	c.give(535, 5, 7, 8, "Invalid user name or password")
	if c.failures >= mostFailures {
		c.give(421, 4, 7, 0, "Too many failed logins, closing")
	}
}
