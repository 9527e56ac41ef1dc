package wire

import (
	"errors"
	"strings"
	"unicode"
	"unicode/utf8"
)

// command is a parsed command line.
type command struct {
	verb string // in upper case
	arg  string // without surrounding spaces
	// doubledCR is set if the line of a tolerated client ended with CR CR LF.
	doubledCR bool
}

// Errors for command lines that are rejected regardless of their verb.
var (
	errControl = errors.New("command contains control characters")
	errNotUTF8 = errors.New("command is not valid UTF-8")
)

// parseCommand parses a command line without its CRLF.
func parseCommand(line []byte) (command, error) {
	s := string(line)
	if !utf8.ValidString(s) {
		return command{}, errNotUTF8
	}
	if strings.ContainsFunc(s, unicode.IsControl) {
		return command{}, errControl
	}
	verb, arg, _ := strings.Cut(s, " ")
	return command{verb: strings.ToUpper(verb), arg: strings.Trim(arg, " ")}, nil
}

// verbLabel returns verb if it is an SMTP verb and "?" otherwise, so that clients cannot create metric labels.
func verbLabel(verb string) string {
	switch verb {
	case "EHLO", "HELO", "MAIL", "RCPT", "DATA", "BDAT", "RSET", "NOOP", "QUIT", "STARTTLS", "VRFY", "EXPN", "HELP", "AUTH", "ETRN":
		return verb
	}
	return "?"
}

// isHTTPVerb reports whether verb is an HTTP method. A browser that was directed to an SMTP port must be
// disconnected before it sends its request body.
func isHTTPVerb(verb string) bool {
	switch verb {
	case "GET", "POST", "PUT", "HEAD", "OPTIONS", "CONNECT", "DELETE", "PATCH", "TRACE", "PRI":
		return true
	}
	return false
}

const (
	// helloSpecials are the characters that would corrupt a Received header.
	helloSpecials = " ()<>@,;\\\""
	maxHelloName  = 255
)

// parseHelloName validates the argument of EHLO or HELO. It allows names that are invalid in DNS, which are
// common, but not characters that would corrupt a Received header.
func parseHelloName(arg string) (string, bool) {
	if arg == "" || len(arg) > maxHelloName || strings.ContainsAny(arg, helloSpecials) {
		return "", false
	}
	return arg, true
}

// cutPath splits the argument of MAIL or RCPT into the path after keyword ("FROM:" or "TO:") and the
// parameters. It tolerates spaces before "<" and missing angle brackets.
func cutPath(arg, keyword string) (mailbox, rest string, ok bool) {
	if len(arg) < len(keyword) || !strings.EqualFold(arg[:len(keyword)], keyword) {
		return "", "", false
	}
	s := strings.TrimLeft(arg[len(keyword):], " ")
	if !strings.HasPrefix(s, "<") {
		mailbox, rest, _ = strings.Cut(s, " ")
		return mailbox, rest, mailbox != "" && !strings.ContainsAny(mailbox, "<>")
	}
	end := pathEnd(s)
	if end < 0 {
		return "", "", false
	}
	mailbox = s[1:end]
	rest = s[end+1:]
	if rest != "" && rest[0] != ' ' {
		return "", "", false
	}
	return mailbox, rest, true
}

// pathEnd returns the index of the first ">" outside a quoted local part, or -1.
func pathEnd(s string) int {
	quoted := false
	for i := 0; i < len(s); i++ {
		switch c := s[i]; {
		case quoted && c == '\\':
			i++
		case c == '"':
			quoted = !quoted
		case c == '>' && !quoted:
			return i
		}
	}
	return -1
}
