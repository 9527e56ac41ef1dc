package dkim

import (
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"quorumta/mail/header"
)

// Signature holds the settings for creating one signature.
type Signature struct {
	// Domain (d=) and Selector (s=) locate the public key. They must be ASCII.
	Domain, Selector string
	// Identity is the i= tag: an optional local-part, "@", and Domain or a subdomain of it. If empty, the tag
	// is omitted.
	Identity string
	Key      *Key
	Canon    CanonPair
	// Sign lists the fields whose every occurrence is signed; "List-*" matches by prefix. Fields in Oversign
	// are listed once more than they occur, so that none can be added. From is always signed.
	Sign, Oversign []string
	// Expire is the lifetime of the signature (x=), or 0 for no expiry.
	Expire time.Duration
}

// DefaultSign returns the fields that are signed by default but not oversigned (RFC 6376, section 5.4.1),
// because mailing lists and forwarders may add them.
func DefaultSign() []string {
	return []string{
		"Sender", "Resent-From", "Resent-To", "Resent-Cc", "Resent-Date", "Resent-Message-ID",
		"List-Id", "List-Help", "List-Unsubscribe", "List-Unsubscribe-Post", "List-Subscribe", "List-Post", "List-Owner", "List-Archive",
	}
}

// DefaultOversign returns the fields that are oversigned by default: those that identify the author, the
// recipients and the content.
func DefaultOversign() []string {
	return []string{
		"From", "To", "Cc", "Subject", "Date", "Message-ID", "Reply-To", "In-Reply-To", "References",
		"MIME-Version", "Content-Type", "Content-Transfer-Encoding",
	}
}

// ErrNoAuthor means that a message cannot be signed because it has no From field (RFC 6376, section 5.4).
var ErrNoAuthor = errors.New("the message has no From header")

// Field returns the DKIM-Signature field for a message. bodyHash must use the canonicalization Canon.Body.
func (s *Signature) Field(h header.Header, bodyHash []byte, now time.Time) (header.Field, error) {
	if h.Get("From") == "" {
		return "", ErrNoAuthor
	}
	if err := s.validate(); err != nil {
		return "", err
	}
	names := s.signedFieldNames(h)
	t := newTagWriter("DKIM-Signature")
	t.Add("v", "1")
	s.addCommonTags(t, names, bodyHash, now)
	return t.Sign(s.Key, h, names, s.Canon.Header)
}

// ARCMessageSignature returns the ARC-Message-Signature field (RFC 8617, section 4.1.2). It is like a DKIM
// signature without v=, and with the instance number in i=. Prefix patterns in Sign never match ARC fields.
func (s *Signature) ARCMessageSignature(h header.Header, instance int, bodyHash []byte, now time.Time) (header.Field, error) {
	if h.Get("From") == "" {
		return "", ErrNoAuthor
	}
	if err := s.validate(); err != nil {
		return "", err
	}
	names := s.signedFieldNames(h)
	t := newTagWriter("ARC-Message-Signature")
	t.Add("i", strconv.Itoa(instance))
	plain := *s
	plain.Identity = ""
	plain.addCommonTags(t, names, bodyHash, now)
	return t.Sign(s.Key, h, names, s.Canon.Header)
}

// addCommonTags adds the tags that DKIM-Signature and ARC-Message-Signature share.
func (s *Signature) addCommonTags(t *tagWriter, names []string, bodyHash []byte, now time.Time) {
	t.Add("a", s.Key.Algorithm())
	t.Add("c", s.Canon.String())
	t.Add("d", s.Domain)
	t.Add("s", s.Selector)
	if s.Identity != "" {
		t.Add("i", quotedPrintable(s.Identity))
	}
	t.Add("t", strconv.FormatInt(now.Unix(), 10))
	if s.Expire > 0 {
		t.Add("x", strconv.FormatInt(now.Add(s.Expire).Unix(), 10))
	}
	t.AddList("h", names)
	t.Add("bh", base64.StdEncoding.EncodeToString(bodyHash))
}

// validate rejects a domain, selector or identity that is not valid in a signature. These values may come from
// expressions.
func (s *Signature) validate() error {
	if !isValidDomain(s.Domain) {
		return fmt.Errorf("cannot sign the message: %q is not a valid domain", s.Domain)
	}
	if !isValidDomain(s.Selector) {
		return fmt.Errorf("cannot sign the message: %q is not a valid selector", s.Selector)
	}
	if s.Identity == "" {
		return nil
	}
	_, domain, ok := strings.CutLast(s.Identity, "@")
	domain = strings.ToLower(domain)
	if !ok || (domain != s.Domain && !strings.HasSuffix(domain, "."+s.Domain)) || !isValidDomain(domain) {
		return fmt.Errorf("cannot sign the message: the identity %q is not within the domain %s (RFC 6376, section 3.5)", s.Identity, s.Domain)
	}
	return nil
}

// isValidDomain reports whether s is valid in d= or s=: ASCII labels of lowercase letters, digits, "-" and "_" (RFC
// 6376, section 3.1).
func isValidDomain(s string) bool {
	if len(s) > 253 {
		return false
	}
	for label := range strings.SplitSeq(s, ".") {
		if label == "" || len(label) > 63 {
			return false
		}
		for i := range len(label) {
			c := label[i]
			if (c < 'a' || c > 'z') && (c < '0' || c > '9') && c != '-' && c != '_' {
				return false
			}
		}
	}
	return true
}

// signedFieldNames returns the list for h=: each name once per occurrence in the header, plus once if it is
// oversigned.
func (s *Signature) signedFieldNames(h header.Header) []string {
	var names []string
	seen := map[string]bool{}
	indexes := indexByName(h)
	add := func(name string, more int) {
		if key := strings.ToLower(name); !seen[key] {
			seen[key] = true
			for range len(indexes[key]) + more {
				names = append(names, name)
			}
		}
	}
	for _, name := range s.Oversign {
		add(name, 1)
	}
	for _, name := range s.Sign {
		prefix, pattern := strings.CutSuffix(name, "*")
		if !pattern {
			add(name, 0)
			continue
		}
		for _, f := range h {
			if own := f.Name(); len(own) >= len(prefix) && strings.EqualFold(own[:len(prefix)], prefix) && !addedInTransit[strings.ToLower(own)] {
				add(own, 0)
			}
		}
	}
	add("From", 0)
	return names
}

// addedInTransit holds the fields that prefix patterns never match, because relays add more of them (RFC 6376,
// section 5.4.1).
var addedInTransit = map[string]bool{
	"return-path": true, "received": true, "dkim-signature": true,
	"arc-seal": true, "arc-message-signature": true, "arc-authentication-results": true,
}

// quotedPrintable encodes s as dkim-quoted-printable (RFC 6376, section 2.11).
func quotedPrintable(s string) string {
	var b strings.Builder
	for i := range len(s) {
		if c := s[i]; c <= ' ' || c >= 0x7f || c == '=' || c == ';' {
			fmt.Fprintf(&b, "=%02X", c)
		} else {
			b.WriteByte(c)
		}
	}
	return b.String()
}

// hashHeader returns the header hash for a signature (RFC 6376, section 3.7). It covers the named fields, taking
// repeated ones from the bottom up, and then signature, whose b= must be empty. A name with no remaining field
// adds nothing.
func hashHeader(h header.Header, names []string, form Canonicalization, signature header.Field) []byte {
	sum := sha256.New()
	unusedIndexes := indexByName(h)
	for _, name := range names {
		key := strings.ToLower(name)
		if indexes := unusedIndexes[key]; key != "" && len(indexes) > 0 {
			last := len(indexes) - 1
			_, _ = sum.Write([]byte(form.CanonicalizeField(h[indexes[last]])))
			unusedIndexes[key] = indexes[:last]
		}
	}
	last := form.CanonicalizeField(signature)
	_, _ = sum.Write([]byte(strings.TrimSuffix(last, "\r\n")))
	return sum.Sum(nil)
}

// indexByName maps each lowercase field name to its positions in h.
func indexByName(h header.Header) map[string][]int {
	indexes := make(map[string][]int, len(h))
	for i, f := range h {
		name := strings.ToLower(f.Name())
		indexes[name] = append(indexes[name], i)
	}
	return indexes
}
