package returnpath

import (
	"crypto/hmac"
	"crypto/sha1"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"hash"
	"slices"
	"strings"
	"time"

	"quorumta/mail"
)

// SRSRewriter encodes and decodes SRS addresses. It is safe for concurrent use.
//
// The Sender Rewriting Scheme moves the envelope sender of forwarded mail into the forwarder's domain, so that SPF
// passes, and reverses this for bounces.
//
// There is no RFC. The format is that of libsrs2 and postsrsd:
//
//	SRS0=HHHH=TT=domain=local@forwarder              local@domain, forwarded once
//	SRS1=HHHH=first==HHHH=TT=domain=local@forwarder  an SRS0 address of first, forwarded again
//
// HHHH is a keyed hash and TT the day modulo 1024. Hashes are compared case-insensitively, because some hosts change
// the case of local-parts.
type SRSRewriter struct {
	// Domain is the domain of rewritten addresses.
	Domain string
	// Secrets are all accepted by Reverse. Forward uses the first.
	Secrets [][]byte
	// SHA1 uses HMAC-SHA1, as libsrs2 and postsrsd do; otherwise it is
	// HMAC-SHA256.
	SHA1 bool
	// HashLength is the number of hash characters in new addresses, and the minimum that Reverse accepts.
	HashLength int
	// MaxAgeDays is the lifetime of an address in days, at most 1023.
	MaxAgeDays int
	// Separator follows SRS0 and SRS1 in new addresses: "=", "+" or "-". Reverse accepts all three.
	Separator byte
}

// Errors from Forward and Reverse.
var (
	// errNotSRS means that the address is not an SRS address in our domain.
	errNotSRS = errors.New("not an SRS address")
	// errSRSForged means that the address is malformed or has a wrong hash.
	errSRSForged = errors.New("the SRS address is forged")
	// errSRSExpired means that the address is older than MaxAgeDays.
	errSRSExpired = errors.New("the SRS address has expired")
	// errSRSTooLong means that the rewritten local-part would exceed the limit of RFC 5321, section 4.5.3.1.1.
	errSRSTooLong = errors.New("the SRS address would be too long")
)

const (
	// srsDayModulus is the modulus of the two-character timestamp.
	srsDayModulus = 1024
	// srsTimestampAlphabet is the alphabet of the timestamp.
	srsTimestampAlphabet = "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567"
	// maxSRSLocalBytes is the maximum length of a local-part (RFC 5321, section 4.5.3.1.1).
	maxSRSLocalBytes = 64
)

// Forward returns the SRS address for a sender. The null address and addresses in Domain are returned
// unchanged.
func (r *SRSRewriter) Forward(a mail.Address, now time.Time) (mail.Address, error) {
	if a.IsNull() || strings.EqualFold(a.Domain, r.Domain) {
		return a, nil
	}
	local := ""
	switch rest, level := cutSRSPrefix(a.Local); level {
	case 0:
		// Bounces return to the first forwarder, which signed the address.
		local = r.encodeSRS1(a.Domain, rest)
	case 1:
		_, inner, ok := strings.Cut(rest[1:], "=")
		first, opaque, ok2 := strings.Cut(inner, "=")
		if ok && ok2 && first != "" {
			local = r.encodeSRS1(first, opaque)
			break
		}
		local = r.encodeSRS0(a, now)
	default:
		local = r.encodeSRS0(a, now)
	}
	if len(local) > maxSRSLocalBytes {
		return a, errSRSTooLong
	}
	return mail.Address{Local: local, Domain: r.Domain}, nil
}

// encodeSRS0 returns the SRS0 local-part for a.
func (r *SRSRewriter) encodeSRS0(a mail.Address, now time.Time) string {
	day := int(now.Unix()/86400) % srsDayModulus
	stamp := string([]byte{srsTimestampAlphabet[day>>5], srsTimestampAlphabet[day&31]})
	domain := strings.ToLower(a.Domain)
	sum := r.hash(r.Secrets[0], stamp, domain, a.Local)
	return "SRS0" + string(r.Separator) + sum[:r.HashLength] + "=" + stamp + "=" + domain + "=" + a.Local
}

// encodeSRS1 returns the SRS1 local-part for an SRS0 address in the domain first. rest is its local-part after
// "SRS0".
func (r *SRSRewriter) encodeSRS1(first, rest string) string {
	sum := r.hash(r.Secrets[0], first, rest)
	return "SRS1" + string(r.Separator) + sum[:r.HashLength] + "=" + first + "=" + rest
}

// Reverse verifies an SRS address and returns the address that Forward encoded in it.
func (r *SRSRewriter) Reverse(a mail.Address, now time.Time) (mail.Address, error) {
	rest, level := cutSRSPrefix(a.Local)
	if level < 0 || !strings.EqualFold(a.Domain, r.Domain) {
		return a, errNotSRS
	}
	sum, rest, ok := strings.Cut(rest[1:], "=")
	if !ok {
		return a, errSRSForged
	}
	// SRS1 wraps the SRS0 address of the first forwarder. SRS0 holds a timestamp, a domain and a local part.
	if level == 1 {
		firstForwarder, opaque, ok := strings.Cut(rest, "=")
		if !ok || firstForwarder == "" || opaque == "" || !r.validHash(sum, firstForwarder, opaque) {
			return a, errSRSForged
		}
		return decodedAddress("SRS0"+opaque, firstForwarder)
	}
	parts := strings.SplitN(rest, "=", 3)
	if len(parts) != 3 || !r.validHash(sum, parts...) {
		return a, errSRSForged
	}
	if !r.isFresh(parts[0], now) {
		return a, errSRSExpired
	}
	return decodedAddress(parts[2], parts[1])
}

// decodedAddress builds the address decoded from an SRS address, or returns errSRSForged if it is not valid.
func decodedAddress(local, domain string) (mail.Address, error) {
	a, err := mail.ParseAddress(mail.Address{Local: local, Domain: strings.ToLower(domain)}.String())
	if err != nil || a.Domain == "" {
		return mail.Address{}, errSRSForged
	}
	return a, nil
}

// cutSRSPrefix returns the text after "SRS0" (level 0) or "SRS1" (level 1), including the separator. level is
// -1 for other local-parts.
func cutSRSPrefix(local string) (rest string, level int) {
	if len(local) < 6 || !strings.ContainsRune("=+-", rune(local[4])) {
		return "", -1
	}
	switch strings.ToUpper(local[:4]) {
	case "SRS0":
		return local[4:], 0
	case "SRS1":
		return local[4:], 1
	}
	return "", -1
}

// validHash reports whether sum is the hash of texts under any of the secrets.
func (r *SRSRewriter) validHash(sum string, texts ...string) bool {
	if len(sum) < r.HashLength {
		return false
	}
	return slices.ContainsFunc(r.Secrets, func(secret []byte) bool {
		computed := r.hash(secret, texts...)
		return len(sum) <= len(computed) &&
			hmac.Equal([]byte(strings.ToLower(computed[:len(sum)])), []byte(strings.ToLower(sum)))
	})
}

// hash returns the base64 HMAC of the lowercased texts.
func (r *SRSRewriter) hash(secret []byte, texts ...string) string {
	var kind func() hash.Hash = sha256.New
	if r.SHA1 {
		kind = sha1.New
	}
	mac := hmac.New(kind, secret)
	for _, text := range texts {
		_, _ = mac.Write([]byte(lowerASCII(text)))
	}
	return base64.StdEncoding.EncodeToString(mac.Sum(nil))
}

// lowerASCII lowercases only ASCII letters, as tolower does in C.
func lowerASCII(s string) string {
	return strings.Map(func(r rune) rune {
		if r >= 'A' && r <= 'Z' {
			r += 'a' - 'A'
		}
		return r
	}, s)
}

// isFresh reports whether the timestamp is at most MaxAgeDays days old.
func (r *SRSRewriter) isFresh(stamp string, now time.Time) bool {
	if len(stamp) != 2 {
		return false
	}
	stamp = strings.ToUpper(stamp)
	high := strings.IndexByte(srsTimestampAlphabet, stamp[0])
	low := strings.IndexByte(srsTimestampAlphabet, stamp[1])
	if high < 0 || low < 0 {
		return false
	}
	today := int(now.Unix()/86400) % srsDayModulus
	return (today-(high<<5|low)+srsDayModulus)%srsDayModulus <= r.MaxAgeDays
}
