package smtpclient

import (
	"bufio"
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"

	"quorumta/delivery/transport"
	"quorumta/internal/textutil"
	"quorumta/mail"
)

// Limits on replies. RFC 5321, section 4.5.3.1.5, allows 512 octets per line, but real servers send more.
const (
	maxReplyLine  = 4096
	maxReplyLines = 256
	maxReplyText  = 2048 // longer text is truncated
)

// readReply reads a single-line or multiline reply (RFC 5321, section 4.2.1), and also returns the text of
// each line. An error either wraps transport.ErrProtocol or comes from r.
func readReply(r *bufio.Reader) (mail.Reply, []string, error) {
	var code int
	var lines []string
	for {
		line, err := r.ReadSlice('\n')
		switch {
		case errors.Is(err, bufio.ErrBufferFull):
			return mail.Reply{}, nil, fmt.Errorf("%w: a reply line is longer than %d bytes", transport.ErrProtocol, maxReplyLine)
		case err != nil:
			return mail.Reply{}, nil, err
		}
		c, last, text, ok := splitLine(line)
		if !ok {
			return mail.Reply{}, nil, fmt.Errorf("%w: invalid reply %q", transport.ErrProtocol, textutil.Truncate(sanitize(string(line)), 80))
		}
		if code != 0 && c != code {
			return mail.Reply{}, nil, fmt.Errorf("%w: the code of a multiline reply changed from %d to %d", transport.ErrProtocol, code, c)
		}
		code = c
		lines = append(lines, sanitize(text))
		if last {
			return makeReply(code, lines), lines, nil
		}
		if len(lines) == maxReplyLines {
			return mail.Reply{}, nil, fmt.Errorf("%w: a reply has more than %d lines", transport.ErrProtocol, maxReplyLines)
		}
	}
}

// splitLine parses a reply line into its code and text, and reports whether it is the last line. A bare code
// also ends a reply.
func splitLine(line []byte) (code int, last bool, text string, ok bool) {
	s := strings.TrimRight(string(line), "\r\n")
	if len(s) < 3 || s[0] < '2' || s[0] > '5' || !isDigit(s[1]) || !isDigit(s[2]) {
		return 0, false, "", false
	}
	code = int(s[0]-'0')*100 + int(s[1]-'0')*10 + int(s[2]-'0')
	if len(s) == 3 {
		return code, true, "", true
	}
	if s[3] != ' ' && s[3] != '-' {
		return 0, false, "", false
	}
	return code, s[3] == ' ', s[4:], true
}

// makeReply joins the lines and extracts the enhanced status code that each repeats (RFC 2034, section 4).
func makeReply(code int, lines []string) mail.Reply {
	enhanced, text := cutEnhanced(code, lines[0])
	reply := mail.Reply{Code: code, Enhanced: enhanced, Text: textutil.Truncate(text, maxReplyText)}
	if len(lines) == 1 {
		return reply
	}
	texts := make([]string, len(lines))
	for i, line := range lines {
		texts[i] = line
		if e, rest := cutEnhanced(code, line); e != "" && e == enhanced {
			texts[i] = rest
		}
	}
	reply.Text = textutil.Truncate(strings.Join(texts, "\n"), maxReplyText)
	return reply
}

// cutEnhanced splits "4.3.1 text" into code and text if the class matches the reply code (RFC 2034, section
// 4).
func cutEnhanced(code int, line string) (enhanced, rest string) {
	word, rest, _ := strings.Cut(line, " ")
	class, subjectDetail, _ := strings.Cut(word, ".")
	subject, detail, _ := strings.Cut(subjectDetail, ".")
	if len(class) != 1 || int(class[0]-'0') != code/100 || !isNumber(subject) || !isNumber(detail) {
		return "", line
	}
	return word, rest
}

// isNumber reports whether s has one to three digits.
func isNumber(s string) bool {
	return len(s) >= 1 && len(s) <= 3 && strings.TrimLeft(s, "0123456789") == ""
}

func isDigit(c byte) bool { return c >= '0' && c <= '9' }

// sanitize replaces control characters and invalid UTF-8 with "?", so that they cannot reach logs or DSNs.
func sanitize(s string) string {
	return strings.Map(func(r rune) rune {
		if r < ' ' || r == 0x7f || r == utf8.RuneError {
			return '?'
		}
		return r
	}, s)
}
