// Package batv tags the return paths of outbound mail and verifies the tags on bounces
// (draft-levine-smtp-batv-01, prvs scheme). A bounce to an address without a valid tag is not for a message
// that we sent.
//
//	prvs=KDDDSSSSSS=local@domain
//
// K is the key number and DDD the expiry day modulo 1000. SSSSSS is the first three octets, in hexadecimal, of
// HMAC-SHA1 over K, DDD and the untagged address.
//
// As an extension, a tag may include the message ID, so that a bounce that quotes nothing can still be matched
// to its message. The ID follows SSSSSS in the address and KDDD in the signed data:
//
//	prvs=KDDDSSSSSS06h9c3f11c012wxxev5f=local@domain
package batv

import (
	"crypto/hmac"
	"crypto/sha1"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
	"time"

	"quorumta/mail"
)

// Tagger adds and verifies BATV tags. It is safe for concurrent use.
type Tagger struct {
	// Keys holds the keys by number, 0 to 9. Key selects the one for new tags.
	Keys map[int][]byte
	Key  int
	// Days is the lifetime of a tag, at most 500.
	Days int
	// WithID includes the message ID in tags.
	WithID bool
}

// Errors from tagging and verification.
var (
	// ErrForged means that the tag is missing or was not made with one of our keys.
	ErrForged = errors.New("the BATV tag is forged")
	// ErrExpired means that the tag is too old.
	ErrExpired = errors.New("the BATV tag has expired")
	// ErrTooLong means that the tagged local-part would exceed the limit of RFC 5321, section 4.5.3.1.1.
	ErrTooLong = errors.New("the tagged address would be too long")
)

const (
	prefix = "prvs="
	// days is the modulus of the three-digit day number.
	days = 1000
	// valLength is the length of KDDDSSSSSS.
	valLength = 10
	// idLength is the length of a message ID.
	idLength = 20
	// maxLocal is the maximum length of a local-part.
	maxLocal = 64
)

// Tag returns a with a BATV tag. The null address and tagged addresses are returned unchanged.
func (t *Tagger) Tag(a mail.Address, now time.Time) (mail.Address, error) { return t.tag(a, "", now) }

// TagMessage is like Tag, but includes the message ID if WithID is set and the ID fits.
func (t *Tagger) TagMessage(a mail.Address, id mail.MessageID, now time.Time) (mail.Address, error) {
	if t.WithID {
		if tagged, err := t.tag(a, id, now); err == nil {
			return tagged, nil
		}
	}
	return t.Tag(a, now)
}

// Message returns the message ID in the tag of a, or "" if the tag is invalid, expired or has no ID.
func (t *Tagger) Message(a mail.Address, now time.Time) mail.MessageID {
	if _, err := t.Check(a, now); err != nil {
		return ""
	}
	val, _, _ := splitTag(a)
	id, _ := mail.ParseMessageID(val[valLength:])
	return id
}

// tag returns a with a tag that includes id, which may be empty.
func (t *Tagger) tag(a mail.Address, id mail.MessageID, now time.Time) (mail.Address, error) {
	if a.IsNull() || Tagged(a) {
		return a, nil
	}
	start := fmt.Sprintf("%d%03d", t.Key, (unixDay(now)+t.Days)%days)
	local := prefix + start + t.signature(t.Keys[t.Key], start, string(id), a) + string(id) + "=" + a.Local
	if len(local) > maxLocal {
		return a, ErrTooLong
	}
	return mail.Address{Local: local, Domain: a.Domain}, nil
}

// Tagged reports whether an address has the form of a tagged one.
func Tagged(a mail.Address) bool {
	_, _, ok := splitTag(a)
	return ok
}

// Check verifies the tag of a and returns the untagged address, or ErrForged or ErrExpired.
func (t *Tagger) Check(a mail.Address, now time.Time) (mail.Address, error) {
	val, plain, ok := splitTag(a)
	if !ok {
		return a, ErrForged
	}
	key, ok := t.Keys[int(val[0]-'0')]
	val = strings.ToLower(val)
	if !ok || !hmac.Equal([]byte(val[4:valLength]), []byte(t.signature(key, val[:4], val[valLength:], plain))) {
		return a, ErrForged
	}
	var end int
	if _, err := fmt.Sscanf(val[1:4], "%d", &end); err != nil {
		return a, ErrForged
	}
	if left := (end - unixDay(now)%days + days) % days; left > t.Days {
		return a, ErrExpired
	}
	return plain, nil
}

// unixDay returns the number of days since the Unix epoch.
func unixDay(now time.Time) int { return int(now.Unix() / 86400) }

// splitTag splits a tagged address into the tag value and the untagged address. It checks only the syntax.
func splitTag(a mail.Address) (val string, plain mail.Address, ok bool) {
	if len(a.Local) < len(prefix) || !strings.EqualFold(a.Local[:len(prefix)], prefix) {
		return "", mail.Address{}, false
	}
	val, local, ok := strings.Cut(a.Local[len(prefix):], "=")
	if !ok || len(val) != valLength && len(val) != valLength+idLength || local == "" {
		return "", mail.Address{}, false
	}
	if _, err := mail.ParseMessageID(val[valLength:]); err != nil && len(val) > valLength {
		return "", mail.Address{}, false
	}
	for i := range valLength {
		c := val[i]
		digit := c >= '0' && c <= '9'
		if !digit && (i < 4 || (c|0x20) < 'a' || (c|0x20) > 'f') {
			return "", mail.Address{}, false
		}
	}
	return val, mail.Address{Local: local, Domain: a.Domain}, true
}

// signature computes SSSSSS. The domain is signed in lowercase, as Address stores it.
func (t *Tagger) signature(key []byte, start, id string, a mail.Address) string {
	if id != "" {
		start += id + "\x00" // no local-part contains NUL, so the ID cannot be passed off as part of one
	}
	mac := hmac.New(sha1.New, key)
	_, _ = mac.Write([]byte(start + a.Local + "@" + a.Domain))
	return hex.EncodeToString(mac.Sum(nil)[:3])
}
