package dkim

import (
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"regexp"
	"strings"

	"quorumta/internal/security/mailauth/canon"
	"quorumta/mail/header"
)

// lineLength is the width at which fields are folded (RFC 5322, section 2.1.1).
const lineLength = 76

// Tags builds a folded header field that consists of a tag list (RFC 6376, section 3.2).
type Tags struct {
	b      strings.Builder
	width  int
	hasTag bool
}

// NewTags starts a header field with the given name.
func NewTags(name string) *Tags {
	t := &Tags{}
	t.write(name + ":")
	return t
}

// write appends s to the current line.
func (t *Tags) write(s string) {
	t.b.WriteString(s)
	t.width += len(s)
}

// fold starts a continuation line.
func (t *Tags) fold() {
	t.b.WriteString("\r\n\t")
	t.width = 1
}

// startTag writes the separator before a tag of the given length, folding if the tag would not fit.
func (t *Tags) startTag(length int) {
	if t.hasTag {
		t.write(";")
	}
	t.hasTag = true
	if t.width+1+length > lineLength && t.width > 1 {
		t.fold()
	} else {
		t.write(" ")
	}
}

// Add appends a tag. The value must not contain whitespace.
func (t *Tags) Add(name, value string) {
	t.startTag(len(name) + 1 + len(value))
	t.write(name + "=" + value)
}

// List appends a tag with colon-separated values.
func (t *Tags) List(name string, values []string) {
	t.startTag(len(name) + 1)
	t.write(name + "=")
	for i, v := range values {
		if i > 0 {
			t.write(":")
		}
		if t.width+len(v) > lineLength {
			t.fold()
		}
		t.write(v)
	}
}

// Sign signs the named fields and the tags added so far, appends b=, and returns the complete field.
func (t *Tags) Sign(k *Key, h header.Header, names []string, form canon.Form) (header.Field, error) {
	return t.appendSignature(k, func(unsigned header.Field) []byte { return Hash(h, names, form, unsigned) })
}

// SignFields is like Sign, but signs fields in the given order with relaxed canonicalization (RFC 8617,
// section 5.1.1).
func (t *Tags) SignFields(k *Key, fields []header.Field) (header.Field, error) {
	return t.appendSignature(k, func(unsigned header.Field) []byte { return HashFields(fields, unsigned) })
}

// appendSignature appends b= and returns the complete field. hash computes the digest to sign from the field
// with an empty b=.
func (t *Tags) appendSignature(k *Key, hash func(unsigned header.Field) []byte) (header.Field, error) {
	t.startTag(lineLength) // start a new line
	t.write("b=")
	unsigned := t.b.String() + "\r\n"
	signature, err := k.Sign(hash(header.Field(unsigned)))
	if err != nil {
		return "", err
	}
	text := base64.StdEncoding.EncodeToString(signature)
	for available := lineLength - t.width; len(text) > available; available = lineLength - 1 {
		t.write(text[:available])
		text = text[available:]
		t.fold()
	}
	t.write(text)
	return header.Field(t.b.String() + "\r\n"), nil
}

// HashFields returns the hash that an ARC seal signs: fields in order, then seal with an empty b=, all with
// relaxed canonicalization.
func HashFields(fields []header.Field, seal header.Field) []byte {
	sum := sha256.New()
	for _, f := range fields {
		_, _ = sum.Write([]byte(canon.Relaxed.Field(f)))
	}
	last := canon.Relaxed.Field(seal)
	_, _ = sum.Write([]byte(strings.TrimSuffix(last, "\r\n")))
	return sum.Sum(nil)
}

// tagName matches a valid tag name (RFC 6376, section 3.2).
var tagName = regexp.MustCompile(`^[A-Za-z][0-9A-Za-z_]*$`)

// errTags means that a tag list is malformed.
var errTags = errors.New("malformed tag=value list")

// ParseTags parses a tag list (RFC 6376, section 3.2), removing all whitespace from the values.
func ParseTags(value string) (map[string]string, error) {
	tags := map[string]string{}
	for spec := range strings.SplitSeq(strings.TrimSuffix(strings.TrimRight(value, " \t\r\n"), ";"), ";") {
		name, v, ok := strings.Cut(spec, "=")
		name = strings.Trim(name, " \t\r\n")
		if !ok || !tagName.MatchString(name) {
			return nil, errTags
		}
		if _, duplicate := tags[name]; duplicate {
			return nil, fmt.Errorf("%w: the tag %s= appears twice", errTags, name)
		}
		tags[name] = strings.Join(strings.Fields(v), "")
	}
	return tags, nil
}

// StripSignatureValue returns f with the value of its b= tag removed (RFC 6376, section 3.7).
func StripSignatureValue(f header.Field) header.Field {
	s := string(f)
	colon := strings.IndexByte(s, ':')
	if colon < 0 {
		return f
	}
	for at := colon + 1; ; {
		end := strings.IndexByte(s[at:], ';')
		spec := s[at:]
		if end >= 0 {
			spec = s[at : at+end]
		}
		name, value, ok := strings.Cut(spec, "=")
		if ok && strings.Trim(name, " \t\r\n") == "b" {
			from := at + len(name) + 1
			rest := s[from+len(value):]
			if end < 0 {
				rest = "\r\n"
			}
			return header.Field(s[:from] + rest)
		}
		if end < 0 {
			return f
		}
		at += end + 1
	}
}
