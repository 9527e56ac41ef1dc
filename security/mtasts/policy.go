package mtasts

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"
)

// Mode is the enforcement mode of a policy (RFC 8461, section 5).
type Mode string

// Policy modes.
const (
	// Enforce forbids delivery to hosts that do not match or are not authenticated.
	Enforce Mode = "enforce"
	// Testing reports violations but still delivers.
	Testing Mode = "testing"
	// None means that the domain has withdrawn its policy.
	None Mode = "none"
)

// Policy is a parsed MTA-STS policy (RFC 8461, section 3.2).
type Policy struct {
	Mode Mode `json:"Mode"`
	// MX holds the lowercase patterns of allowed hosts. A leading "*." matches exactly one label.
	MX []string `json:"MX"`
	// MaxAge is how long the policy may be cached.
	MaxAge time.Duration `json:"MaxAge"`
	// Lines holds the lines of the policy file, for TLS reports (RFC 8460, section 4.4).
	Lines []string `json:"Lines"`
}

// Parser limits. Those on file size and max_age come from the RFC (sections 3.2 and 3.3); the other two are
// ours.
const (
	maxFileBytes  = 64 << 10
	maxAgeSeconds = 31557600 // seconds
	maxLines      = 1000
	maxHosts      = 500
	wordLabel     = `[A-Za-z0-9]([A-Za-z0-9-]*[A-Za-z0-9])?`
)

var (
	digitsPattern = regexp.MustCompile(`^[0-9]{1,10}$`)
	mxPattern     = regexp.MustCompile(`^(\*\.)?` + wordLabel + `(\.` + wordLabel + `)*$`)
)

// ErrBadPolicy means that the policy file is invalid.
var ErrBadPolicy = errors.New("MTA-STS policy is invalid")

// ParsePolicy parses a policy file. It ignores unknown keys, and all but the first occurrence of a key other
// than mx (RFC 8461, section 3.2).
func ParsePolicy(file []byte) (Policy, error) {
	p := Policy{}
	if len(file) > maxFileBytes {
		return p, fmt.Errorf("%w: it has more than %d bytes", ErrBadPolicy, maxFileBytes)
	}
	if !utf8.Valid(file) {
		return p, fmt.Errorf("%w: it is not UTF-8", ErrBadPolicy)
	}
	seen := map[string]bool{}
	lines := strings.Split(strings.TrimRight(string(file), " \t\r\n"), "\n")
	if len(lines) > maxLines {
		return p, fmt.Errorf("%w: it has more than %d lines", ErrBadPolicy, maxLines)
	}
	for i, line := range lines {
		line = strings.TrimRight(strings.TrimSuffix(line, "\r"), " \t")
		key, value, ok := strings.Cut(line, ":")
		value = strings.TrimLeft(value, " \t")
		if !ok || !fieldName.MatchString(key) || value == "" || strings.ContainsFunc(value, isControl) {
			return p, fmt.Errorf("%w: line %d is not a key-value pair: %.60q", ErrBadPolicy, i+1, line)
		}
		p.Lines = append(p.Lines, line)
		if seen[key] && key != "mx" {
			continue
		}
		seen[key] = true
		if err := p.setField(key, value); err != nil {
			return p, fmt.Errorf("%w: line %d: %w", ErrBadPolicy, i+1, err)
		}
	}
	for _, key := range []string{"version", "mode", "max_age"} {
		if !seen[key] {
			return p, fmt.Errorf("%w: the field %q is missing", ErrBadPolicy, key)
		}
	}
	if p.Mode != None && len(p.MX) == 0 {
		return p, fmt.Errorf("%w: the field \"mx\" is missing", ErrBadPolicy)
	}
	return p, nil
}

// setField validates and stores one key-value pair of a policy file.
func (p *Policy) setField(key, value string) error {
	switch key {
	case "version":
		if value != "STSv1" {
			return fmt.Errorf("unknown version %.40q", value)
		}
	case "mode":
		p.Mode = Mode(value)
		if !slices.Contains([]Mode{Enforce, Testing, None}, p.Mode) {
			return fmt.Errorf("unknown mode %.40q", value)
		}
	case "max_age":
		seconds, err := strconv.ParseInt(value, 10, 64)
		if !digitsPattern.MatchString(value) || err != nil {
			return fmt.Errorf("max_age %.40q is not a number of seconds", value)
		}
		// Cap max_age at a year. Rejecting the policy would leave the domain unprotected.
		p.MaxAge = time.Duration(min(seconds, maxAgeSeconds)) * time.Second
	case "mx":
		name := strings.ToLower(strings.TrimSuffix(value, "."))
		switch {
		case !mxPattern.MatchString(name) || len(name) > 255:
			return fmt.Errorf("mx %.60q is not a host name", value)
		case len(p.MX) == maxHosts:
			return fmt.Errorf("more than %d mx entries", maxHosts)
		}
		p.MX = append(p.MX, name)
	}
	return nil
}

func isControl(r rune) bool { return r < ' ' || r == 0x7f }

// Allows reports whether host matches an mx pattern, exactly or through a "*." wildcard for its leftmost label
// (RFC 8461, section 4.1).
func (p Policy) Allows(host string) bool {
	host = strings.ToLower(strings.TrimSuffix(host, "."))
	_, parent, dotted := strings.Cut(host, ".")
	for _, mx := range p.MX {
		if rest, wildcard := strings.CutPrefix(mx, "*."); wildcard {
			if dotted && rest == parent {
				return true
			}
		} else if mx == host {
			return true
		}
	}
	return false
}
