package returnpath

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

// BATVTagger adds and verifies BATV tags. It is safe for concurrent use.
//
// The format is the prvs scheme of draft-levine-smtp-batv-01. A bounce to an address without a valid tag is not for
// a message that we sent.
//
//	prvs=KDDDSSSSSS=local@domain
//
// K is the key number and DDD the expiry day modulo 1000. SSSSSS is the first three octets, in hexadecimal, of
// HMAC-SHA1 over K, DDD and the untagged address.
//
// As an extension, a tag may include the message ID, so that a bounce that quotes nothing can still be matched to
// its message. The ID follows SSSSSS in the address and KDDD in the signed data:
//
//	prvs=KDDDSSSSSS06h9c3f11c012wxxev5f=local@domain
type BATVTagger struct {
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
	// errBATVForged means that the tag is missing or was not made with one of our keys.
	errBATVForged = errors.New("the BATV tag is forged")
	// errBATVExpired means that the tag is too old.
	errBATVExpired = errors.New("the BATV tag has expired")
	// errBATVTooLong means that the tagged local-part would exceed the limit of RFC 5321, section 4.5.3.1.1.
	errBATVTooLong = errors.New("the tagged address would be too long")
)

const (
	batvPrefix = "prvs="
	// batvDayModulus is the modulus of the three-digit day number.
	batvDayModulus = 1000
	// batvTagLength is the length of KDDDSSSSSS.
	batvTagLength = 10
	// batvIDLength is the length of a message ID.
	batvIDLength = 20
	// maxBATVLocalBytes is the maximum length of a local-part.
	maxBATVLocalBytes = 64
)

// Tag returns a with a BATV tag. The null address and tagged addresses are returned unchanged.
func (t *BATVTagger) Tag(a mail.Address, now time.Time) (mail.Address, error) {
	return t.tag(a, "", now)
}

// TagMessage is like Tag, but includes the message ID if WithID is set and the ID fits.
func (t *BATVTagger) TagMessage(a mail.Address, id mail.MessageID, now time.Time) (mail.Address, error) {
	if t.WithID {
		if tagged, err := t.tag(a, id, now); err == nil {
			return tagged, nil
		}
	}
	return t.Tag(a, now)
}

// MessageID returns the message ID in the tag of a, or "" if the tag is invalid, expired or has no ID.
func (t *BATVTagger) MessageID(a mail.Address, now time.Time) mail.MessageID {
	if _, err := t.Check(a, now); err != nil {
		return ""
	}
	val, _, _ := splitBATVTag(a)
	id, _ := mail.ParseMessageID(val[batvTagLength:])
	return id
}

// tag returns a with a tag that includes id, which may be empty.
func (t *BATVTagger) tag(a mail.Address, id mail.MessageID, now time.Time) (mail.Address, error) {
	if a.IsNull() || isBATVTagged(a) {
		return a, nil
	}
	start := fmt.Sprintf("%d%03d", t.Key, (unixDay(now)+t.Days)%batvDayModulus)
	local := batvPrefix + start + t.signature(t.Keys[t.Key], start, string(id), a) + string(id) + "=" + a.Local
	if len(local) > maxBATVLocalBytes {
		return a, errBATVTooLong
	}
	return mail.Address{Local: local, Domain: a.Domain}, nil
}

// isBATVTagged reports whether an address has the form of a tagged one.
func isBATVTagged(a mail.Address) bool {
	_, _, ok := splitBATVTag(a)
	return ok
}

// Check verifies the tag of a and returns the untagged address, or errBATVForged or errBATVExpired.
func (t *BATVTagger) Check(a mail.Address, now time.Time) (mail.Address, error) {
	val, plain, ok := splitBATVTag(a)
	if !ok {
		return a, errBATVForged
	}
	// The tag has one digit for the key number, three for the expiry day, the signature and an optional message ID.
	key, ok := t.Keys[int(val[0]-'0')]
	val = strings.ToLower(val)
	if !ok || !hmac.Equal([]byte(val[4:batvTagLength]), []byte(t.signature(key, val[:4], val[batvTagLength:], plain))) {
		return a, errBATVForged
	}
	var expiryDay int
	if _, err := fmt.Sscanf(val[1:4], "%d", &expiryDay); err != nil {
		return a, errBATVForged
	}
	if daysLeft := (expiryDay - unixDay(now)%batvDayModulus + batvDayModulus) % batvDayModulus; daysLeft > t.Days {
		return a, errBATVExpired
	}
	return plain, nil
}

// unixDay returns the number of days since the Unix epoch.
func unixDay(now time.Time) int { return int(now.Unix() / 86400) }

// splitBATVTag splits a tagged address into the tag value and the untagged address. It checks only the syntax.
func splitBATVTag(a mail.Address) (val string, plain mail.Address, ok bool) {
	if len(a.Local) < len(batvPrefix) || !strings.EqualFold(a.Local[:len(batvPrefix)], batvPrefix) {
		return "", mail.Address{}, false
	}
	val, local, ok := strings.Cut(a.Local[len(batvPrefix):], "=")
	if !ok || (len(val) != batvTagLength && len(val) != batvTagLength+batvIDLength) || local == "" {
		return "", mail.Address{}, false
	}
	if _, err := mail.ParseMessageID(val[batvTagLength:]); err != nil && len(val) > batvTagLength {
		return "", mail.Address{}, false
	}
	// The tag has four decimal digits, followed by hex digits in either case.
	for i := range batvTagLength {
		c := val[i]
		digit := c >= '0' && c <= '9'
		if !digit && (i < 4 || (c|0x20) < 'a' || (c|0x20) > 'f') {
			return "", mail.Address{}, false
		}
	}
	return val, mail.Address{Local: local, Domain: a.Domain}, true
}

// signature computes SSSSSS. The domain is signed in lowercase, as Address stores it.
func (t *BATVTagger) signature(key []byte, start, id string, a mail.Address) string {
	if id != "" {
		start += id + "\x00" // no local-part contains NUL, so the ID cannot be passed off as part of one
	}
	mac := hmac.New(sha1.New, key)
	_, _ = mac.Write([]byte(start + a.Local + "@" + a.Domain))
	return hex.EncodeToString(mac.Sum(nil)[:3])
}
