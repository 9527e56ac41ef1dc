// Package batv tags the return paths of mail that leaves, and recognises the
// tag in what comes back: a report to an address without a good tag answers
// nothing that we have sent (draft-levine-smtp-batv-01, the method prvs).
//
//	prvs=KDDDSSSSSS=local@domain
//
// K is the number of the key, DDD the day modulo 1000 on which the address
// expires, SSSSSS the first three octets, in hexadecimal, of HMAC-SHA1 over K,
// DDD and the address without the tag.
//
// A tag may name its message, so that a bounce finds it that quotes nothing of it. That is our own
// addition. The id stands behind SSSSSS, and behind KDDD in what is signed:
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

// Tagger tags addresses; safe for concurrent use.
type Tagger struct {
	// Keys by their number, 0 to 9; Key is the number of that which tags.
	Keys map[int][]byte
	Key  int
	// Days is for how many days a tag is good, at most 500.
	Days int
	// WithID: tags name their messages.
	WithID bool
}

// What is wrong with a tag.
var (
	// ErrForged: nobody of us has made it.
	ErrForged = errors.New("the BATV tag is forged")
	// ErrExpired: it is too old.
	ErrExpired = errors.New("the BATV tag has expired")
	// ErrTooLong: a tagged address would be longer than RFC 5321, section
	// 4.5.3.1.1, allows.
	ErrTooLong = errors.New("the tagged address would be too long")
)

const (
	prefix = "prvs="
	// days is how many days three digits tell apart.
	days = 1000
	// valLength is that of KDDDSSSSSS.
	valLength = 10
	// idLength is that of a message's id.
	idLength = 20
	// maxLocal is the longest local-part.
	maxLocal = 64
)

// Tag tags an address. One that has a tag, and the null address, stay as they
// are.
func (t *Tagger) Tag(a mail.Address, now time.Time) (mail.Address, error) { return t.tag(a, "", now) }

// TagMessage is Tag for the return path of a message. The tag has the id if WithID says so, and
// if there is room for it.
func (t *Tagger) TagMessage(a mail.Address, id mail.MessageID, now time.Time) (mail.Address, error) {
	if t.WithID {
		if tagged, err := t.tag(a, id, now); err == nil {
			return tagged, nil
		}
	}
	return t.Tag(a, now)
}

// Message is the message that the tag of an address names; "" unless it has one that is good now.
func (t *Tagger) Message(a mail.Address, now time.Time) mail.MessageID {
	if _, err := t.Check(a, now); err != nil {
		return ""
	}
	val, _, _ := cut(a)
	id, _ := mail.ParseMessageID(val[valLength:])
	return id
}

func (t *Tagger) tag(a mail.Address, id mail.MessageID, now time.Time) (mail.Address, error) {
	if a.IsNull() || Tagged(a) {
		return a, nil
	}
	start := fmt.Sprintf("%d%03d", t.Key, (day(now)+t.Days)%days)
	local := prefix + start + t.sum(t.Keys[t.Key], start, string(id), a) + string(id) + "=" + a.Local
	if len(local) > maxLocal {
		return a, ErrTooLong
	}
	return mail.Address{Local: local, Domain: a.Domain}, nil
}

// Tagged reports whether an address has the form of a tagged one.
func Tagged(a mail.Address) bool {
	_, _, ok := cut(a)
	return ok
}

// Check takes the tag off an address that Tag has made. The error tells that it
// is none that is good now.
func (t *Tagger) Check(a mail.Address, now time.Time) (mail.Address, error) {
	val, plain, ok := cut(a)
	if !ok {
		return a, ErrForged
	}
	key, ok := t.Keys[int(val[0]-'0')]
	val = strings.ToLower(val)
	if !ok || !hmac.Equal([]byte(val[4:valLength]), []byte(t.sum(key, val[:4], val[valLength:], plain))) {
		return a, ErrForged
	}
	var end int
	if _, err := fmt.Sscanf(val[1:4], "%d", &end); err != nil {
		return a, ErrForged
	}
	if left := (end - day(now)%days + days) % days; left > t.Days {
		return a, ErrExpired
	}
	return plain, nil
}

func day(now time.Time) int { return int(now.Unix() / 86400) }

// cut splits a tagged address.
func cut(a mail.Address) (val string, plain mail.Address, ok bool) {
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

// sum is SSSSSS. The domain counts in lower case, as an Address has it.
func (t *Tagger) sum(key []byte, start, id string, a mail.Address) string {
	if id != "" {
		start += id + "\x00" // which no local-part has: the id cannot be passed off as a part of one
	}
	mac := hmac.New(sha1.New, key)
	_, _ = mac.Write([]byte(start + a.Local + "@" + a.Domain))
	return hex.EncodeToString(mac.Sum(nil)[:3])
}
