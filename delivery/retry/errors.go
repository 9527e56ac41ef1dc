package retry

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"quorumta/queue/event"
)

// Pattern matches errors by one of Exim's names (auth_failed, rcpt_452, timeout_connect_MX, …) or by one of
// our error kinds. The zero Pattern matches every error.
type Pattern struct {
	name  string
	kinds []event.ErrorKind
	// digits is the reply code to match, with x for any digit, or "" for any code.
	digits string
	lookup hostLookup
	// unread is the minimum time since the mailbox was read, for quota_<time>.
	unread time.Duration
}

// hostLookup restricts a pattern by how the host was found.
type hostLookup uint8

const (
	anyLookup hostLookup = iota
	byAddress
	byMX
)

// String returns the pattern in the syntax of ParsePattern.
func (p Pattern) String() string {
	if p.name == "" {
		return "*"
	}
	return p.name
}

// kindsByName maps error names, Exim's and ours, to the kinds that they match.
var kindsByName = map[string][]event.ErrorKind{
	"auth_failed":     {event.ErrorAuth},
	"lost_connection": {event.ErrorLost},
	"refused":         {event.ErrorRefused},
	"timeout_connect": {event.ErrorConnectTimeout},
	"timeout":         {event.ErrorConnectTimeout, event.ErrorTimeout},
	"tls_required":    {event.ErrorTLSRequired, event.ErrorTLS},

	"routing":   {event.ErrorRouting},
	"connect":   {event.ErrorConnect, event.ErrorRefused, event.ErrorConnectTimeout},
	"tls":       {event.ErrorTLS, event.ErrorTLSRequired},
	"lost":      {event.ErrorLost},
	"greeting":  {event.ErrorGreeting},
	"sender":    {event.ErrorSender},
	"recipient": {event.ErrorRecipient},
	"content":   {event.ErrorContent},
	"internal":  {event.ErrorInternal},
}

// commands maps the prefix of names such as rcpt_4xx to the error kind.
var commands = map[string]event.ErrorKind{
	"mail": event.ErrorSender, "rcpt": event.ErrorRecipient, "data": event.ErrorContent,
}

var (
	replyCodeName  = regexp.MustCompile(`^(mail|rcpt|data)_(4[0-9x][0-9x])$`)
	hostLookupName = regexp.MustCompile(`^(refused|timeout_connect|timeout)_(A|MX)$`)
)

// ParsePattern parses the name of an error in a retry rule.
func ParsePattern(s string) (Pattern, error) {
	if s == "*" {
		return Pattern{}, nil
	}
	if kinds, ok := kindsByName[s]; ok {
		return Pattern{name: s, kinds: kinds}, nil
	}
	if m := replyCodeName.FindStringSubmatch(s); m != nil {
		return Pattern{name: s, kinds: []event.ErrorKind{commands[m[1]]}, digits: m[2]}, nil
	}
	if m := hostLookupName.FindStringSubmatch(s); m != nil {
		p := Pattern{name: s, kinds: kindsByName[m[1]], lookup: byAddress}
		if m[2] == "MX" {
			p.lookup = byMX
		}
		return p, nil
	}
	switch rest, quota := strings.CutPrefix(s, "quota"); {
	case s == "lookup":
		return Pattern{name: s, kinds: []event.ErrorKind{event.ErrorRouting}}, nil
	case s == "quota":
		return Pattern{name: s, kinds: []event.ErrorKind{event.ErrorQuota}}, nil
	case quota && strings.HasPrefix(rest, "_"):
		unread, err := parseDuration(rest[1:])
		if err != nil {
			return Pattern{}, fmt.Errorf("invalid error name %q: %w", s, err)
		}
		return Pattern{name: s, kinds: []event.ErrorKind{event.ErrorQuota}, unread: unread}, nil
	}
	return Pattern{}, fmt.Errorf("unknown error name %q for a retry rule; expected one of %s", s, strings.Join(PatternNames(), ", "))
}

// PatternNames returns the valid error names, sorted.
func PatternNames() []string {
	names := append(slices.Collect(maps.Keys(kindsByName)), "mail_4xx", "rcpt_4xx", "data_4xx", "lookup", "quota", "quota_<time>",
		"refused_A", "refused_MX", "timeout_A", "timeout_MX", "timeout_connect_A", "timeout_connect_MX", "*")
	slices.Sort(names)
	return names
}

// matches reports whether p matches e.
func (p Pattern) matches(e *Error) bool {
	if p.name == "" {
		return true
	}
	switch {
	case p.name == "lookup":
		// A DNS failure has the code 4.4.3 (RFC 3463, section 3.5).
		return e.Kind == event.ErrorRouting && e.Reply.Enhanced == "4.4.3"
	case p.kinds[0] == event.ErrorQuota:
		return (e.Kind == event.ErrorQuota || e.MailboxFull) && e.MailboxUnreadFor >= p.unread
	case !slices.Contains(p.kinds, e.Kind):
		return false
	}
	return (p.lookup == anyLookup || e.MX == (p.lookup == byMX)) && (p.digits == "" || codeMatches(p.digits, e.code()))
}

// code returns the reply code as three digits. A 5xx reply that was treated as temporary counts as 4xx, as 552
// does for 452 (RFC 5321, section 4.5.3.1.10).
func (e *Error) code() string {
	code := e.Reply.Code
	if code/100 == 5 {
		code -= 100
	}
	return fmt.Sprintf("%03d", code)
}

// codeMatches reports whether a reply code matches pattern, in which x stands for any digit.
func codeMatches(pattern, code string) bool {
	for i := range pattern {
		if pattern[i] != 'x' && pattern[i] != code[i] {
			return false
		}
	}
	return len(pattern) == len(code)
}

// ExampleError returns a sample error that the named pattern matches, for testing rules. ok is false if the name is
// invalid.
func ExampleError(name string) (e Error, ok bool) {
	p, err := ParsePattern(name)
	if err != nil {
		return e, false
	}
	if len(p.kinds) > 0 {
		e.Kind = p.kinds[0]
	}
	e.MX = p.lookup == byMX
	e.MailboxUnreadFor = p.unread
	if p.name == "lookup" {
		e.Reply.Enhanced = "4.4.3"
	}
	for _, c := range strings.ReplaceAll(p.digits, "x", "5") {
		e.Reply.Code = 10*e.Reply.Code + int(c-'0')
	}
	return e, true
}
