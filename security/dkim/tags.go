package dkim

import (
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"regexp"
	"strings"

	"quorumta/mail/header"
)

// lineLength is the width at which fields are folded (RFC 5322, section 2.1.1).
const lineLength = 76

// tagWriter builds a folded header field that consists of a tag list (RFC 6376, section 3.2).
type tagWriter struct {
	b      strings.Builder
	width  int
	hasTag bool
}

// newTagWriter starts a header field with the given name.
func newTagWriter(name string) *tagWriter {
	t := &tagWriter{}
	t.write(name + ":")
	return t
}

// write appends s to the current line.
func (t *tagWriter) write(s string) {
	t.b.WriteString(s)
	t.width += len(s)
}

// fold starts a continuation line.
func (t *tagWriter) fold() {
	t.b.WriteString("\r\n\t")
	t.width = 1
}

// startTag writes the separator before a tag of the given length, folding if the tag would not fit.
func (t *tagWriter) startTag(length int) {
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
func (t *tagWriter) Add(name, value string) {
	t.startTag(len(name) + 1 + len(value))
	t.write(name + "=" + value)
}

// AddList appends a tag with colon-separated values.
func (t *tagWriter) AddList(name string, values []string) {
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
func (t *tagWriter) Sign(k *Key, h header.Header, names []string, form Canonicalization) (header.Field, error) {
	return t.appendSignature(k, func(unsigned header.Field) []byte { return hashHeader(h, names, form, unsigned) })
}

// SignFields is like Sign, but signs fields in the given order with relaxed canonicalization (RFC 8617,
// section 5.1.1).
func (t *tagWriter) SignFields(k *Key, fields []header.Field) (header.Field, error) {
	return t.appendSignature(k, func(unsigned header.Field) []byte { return hashFields(fields, unsigned) })
}

// appendSignature appends b= and returns the complete field. hash computes the digest to sign from the field
// with an empty b=.
func (t *tagWriter) appendSignature(k *Key, hash func(unsigned header.Field) []byte) (header.Field, error) {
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

// hashFields returns the hash that an ARC seal signs: fields in order, then seal with an empty b=, all with
// relaxed canonicalization.
func hashFields(fields []header.Field, seal header.Field) []byte {
	sum := sha256.New()
	for _, f := range fields {
		_, _ = sum.Write([]byte(Relaxed.CanonicalizeField(f)))
	}
	last := Relaxed.CanonicalizeField(seal)
	_, _ = sum.Write([]byte(strings.TrimSuffix(last, "\r\n")))
	return sum.Sum(nil)
}

// tagName matches a valid tag name (RFC 6376, section 3.2).
var tagName = regexp.MustCompile(`^[A-Za-z][0-9A-Za-z_]*$`)

// errMalformedTags means that a tag list is malformed.
var errMalformedTags = errors.New("malformed tag=value list")

// parseTags parses a tag list (RFC 6376, section 3.2), removing all whitespace from the values.
func parseTags(value string) (map[string]string, error) {
	tags := map[string]string{}
	for spec := range strings.SplitSeq(strings.TrimSuffix(strings.TrimRight(value, " \t\r\n"), ";"), ";") {
		name, v, ok := strings.Cut(spec, "=")
		name = strings.Trim(name, " \t\r\n")
		if !ok || !tagName.MatchString(name) {
			return nil, errMalformedTags
		}
		if _, duplicate := tags[name]; duplicate {
			return nil, fmt.Errorf("%w: the tag %s= appears twice", errMalformedTags, name)
		}
		tags[name] = strings.Join(strings.Fields(v), "")
	}
	return tags, nil
}

// stripSignatureValue returns f with the value of its b= tag removed (RFC 6376, section 3.7).
func stripSignatureValue(f header.Field) header.Field {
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
