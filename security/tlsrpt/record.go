package tlsrpt

import (
	"errors"
	"fmt"
	"net/mail"
	"net/url"
	"regexp"
	"strings"
)

// ErrNoRecord means that the domain does not have exactly one valid TLSRPT record (RFC 8460, section 3).
var ErrNoRecord = errors.New("no usable TLSRPT record")

var (
	extensionName  = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9_.-]{0,31}$`)
	extensionValue = regexp.MustCompile(`^[\x21-\x3A\x3C\x3E-\x7E]+$`)
)

// maxDestinations limits the report destinations used per record.
const maxDestinations = 4

// Record holds a domain's report destinations.
type Record struct {
	// Mail holds addresses and HTTPS holds URLs. There is at least one destination.
	Mail, HTTPS []string
}

// ParseRecord returns the report destinations in the TXT records of _smtp._tls.DOMAIN (RFC 8460, section 3).
func ParseRecord(texts []string) (Record, error) {
	var fields []string
	n := 0
	for _, text := range texts {
		if rest, ok := strings.CutPrefix(text, "v=TLSRPTv1"); ok && strings.HasPrefix(strings.TrimLeft(rest, " \t"), ";") {
			fields = strings.Split(rest, ";")[1:]
			n++
		}
	}
	if n != 1 {
		return Record{}, fmt.Errorf("%w: expected exactly one, found %d", ErrNoRecord, n)
	}
	if last := len(fields) - 1; strings.Trim(fields[last], " \t") == "" {
		fields = fields[:last]
	}
	var r Record
	seen := false
	for _, field := range fields {
		name, value, ok := strings.Cut(strings.Trim(field, " \t"), "=")
		switch {
		case !ok:
			return Record{}, fmt.Errorf("%w: the field %.40q is malformed", ErrNoRecord, field)
		case name == "rua" && !seen:
			seen = true
			if err := r.addDestinations(value); err != nil {
				return Record{}, err
			}
		case name != "rua" && (!extensionName.MatchString(name) || !extensionValue.MatchString(value)):
			return Record{}, fmt.Errorf("%w: the field %.40q is malformed", ErrNoRecord, field)
		}
	}
	if len(r.Mail)+len(r.HTTPS) == 0 {
		return Record{}, fmt.Errorf("%w: it has no mailto: or https: report destination (rua=)", ErrNoRecord)
	}
	return r, nil
}

// addDestinations parses the value of rua. It skips unsupported schemes and entries beyond maxDestinations.
func (r *Record) addDestinations(value string) error {
	for text := range strings.SplitSeq(value, ",") {
		u, err := url.Parse(strings.Trim(text, " \t"))
		if err != nil || u.Scheme == "" {
			return fmt.Errorf("%w: the report destination (rua=) %.60q is invalid", ErrNoRecord, text)
		}
		if len(r.Mail)+len(r.HTTPS) == maxDestinations {
			continue
		}
		switch u.Scheme {
		case "mailto":
			address, err := url.PathUnescape(u.Opaque)
			if err != nil {
				return fmt.Errorf("%w: the report destination (rua=) %.60q is invalid", ErrNoRecord, text)
			}
			parsed, err := mail.ParseAddress("<" + address + ">")
			if err != nil || strings.ContainsAny(address, "<>\r\n") {
				return fmt.Errorf("%w: the report destination (rua=) %.60q is invalid", ErrNoRecord, text)
			}
			r.Mail = append(r.Mail, parsed.Address)
		case "https":
			if u.Host == "" {
				return fmt.Errorf("%w: the report destination (rua=) %.60q is invalid", ErrNoRecord, text)
			}
			r.HTTPS = append(r.HTTPS, u.String())
		}
	}
	return nil
}
