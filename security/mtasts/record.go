package mtasts

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
)

// Errors from ParseRecord.
var (
	// ErrNoRecord means that the domain has no MTA-STS record, or more than one (RFC 8461, section 3.1).
	ErrNoRecord = errors.New("no usable MTA-STS record")
	// ErrBadRecord means that the record is malformed. It counts as no record, but is reported to the domain's
	// owner.
	ErrBadRecord = errors.New("MTA-STS record is invalid")
)

var (
	recordID    = regexp.MustCompile(`^[A-Za-z0-9]{1,32}$`)
	fieldName   = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9_.-]{0,31}$`)
	recordValue = regexp.MustCompile(`^[\x21-\x3A\x3C\x3E-\x7E]+$`)
)

// recordVersion is the case-sensitive prefix of a record (RFC 8461, section 3.1).
const recordVersion = "v=STSv1"

// ParseRecord returns the policy ID from the TXT records of _mta-sts.DOMAIN. Unknown fields are ignored (RFC
// 8461, section 3.1).
func ParseRecord(texts []string) (id string, err error) {
	var record string
	n := 0
	for _, text := range texts {
		rest, ok := strings.CutPrefix(text, recordVersion)
		if ok && strings.HasPrefix(strings.TrimLeft(rest, " \t"), ";") {
			record = rest
			n++
		}
	}
	if n != 1 {
		return "", fmt.Errorf("%w: expected exactly one, found %d", ErrNoRecord, n)
	}
	fields := strings.Split(record, ";")
	if last := len(fields) - 1; strings.Trim(fields[last], " \t") == "" {
		fields = fields[:last]
	}
	for _, field := range fields[1:] {
		name, value, ok := strings.Cut(strings.Trim(field, " \t"), "=")
		switch {
		case !ok || !fieldName.MatchString(name) || !recordValue.MatchString(value):
			return "", fmt.Errorf("%w: the field %.40q is malformed", ErrBadRecord, field)
		case name != "id" || id != "": // only the first id counts
		case !recordID.MatchString(value):
			return "", fmt.Errorf("%w: the policy ID %.40q is malformed", ErrBadRecord, value)
		default:
			id = value
		}
	}
	if id == "" {
		return "", fmt.Errorf("%w: it has no \"id\" field", ErrBadRecord)
	}
	return id, nil
}
