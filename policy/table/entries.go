package table

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"hash/maphash"
	"math/bits"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"
)

// Shapes is a set of the forms that a normalized key can have. Lookups skip fallback keys of shapes that a table lacks.
type Shapes uint8

// The shapes of keys.
const (
	AddressShape    Shapes = 1 << iota // ann@corp.example
	AtDomainShape                      // @corp.example
	NameShape                          // corp.example, ann or 192.0.2
	SubdomainsShape                    // .corp.example
	LocalAtShape                       // ann@
	StarShape                          // *

	AnyShape = StarShape<<1 - 1
)

// ShapeOf classifies a normalized key that is not empty.
func ShapeOf[Key string | []byte](key Key) Shapes {
	at := len(key) - 1
	for at >= 0 && key[at] != '@' {
		at--
	}
	switch {
	case len(key) == 1 && key[0] == '*':
		return StarShape
	case at == 0:
		return AtDomainShape
	case at > 0 && at == len(key)-1:
		return LocalAtShape
	case at > 0:
		return AddressShape
	case key[0] == '.':
		return SubdomainsShape
	}
	return NameShape
}

// entries is a hash table of keys. It stores only the file's text and offsets into it, because files may have
// millions of entries.
type entries struct {
	o    Options
	text []byte
	seed maphash.Seed
	// slots is indexed by the key's hash, with linear probing.
	slots  []slot
	count  int
	shapes Shapes
	// hasUntagged reports that there are keys without a tag, which also apply to the table's tag.
	hasUntagged bool
}

// slot holds part of a key's hash and the entry's offset plus one. The zero slot is free.
type slot struct{ hash, offsetPlusOne uint32 }

// untaggedPrefix is prepended to keys without a tag, so that tagged keys take precedence.
const untaggedPrefix = 0

// parseEntries indexes a file of keys. It records invalid lines in errs and ineffective ones in warnings. indexed, unless
// it is nil, receives the normalized key and the offset of each entry that takes effect.
func parseEntries(text []byte, o Options, errs, warnings *errorCollector, indexed func(key []byte, at int)) *entries {
	lines := bytes.Count(text, []byte("\n")) + 1
	// The hash table's size is a power of two, more than 1.5 times the number of lines.
	e := &entries{o: o, text: text, seed: maphash.MakeSeed(), slots: make([]slot, 1<<bits.Len(uint(lines+lines/2)))}
	lineOf := lineFinder(text)
	var keyBuf, scratch [256]byte
	for at := 0; ; {
		begin, entry, nextOffset, ok := nextEntry(text, at, o.SingleLine)
		if !ok {
			return e
		}
		at = nextOffset
		if o.Form == Nets && isComment(entry) {
			continue
		}
		if o.SingleLine {
			entry = bytes.TrimLeft(entry, " \t")
		} else if entry[0] == ' ' || entry[0] == '\t' {
			errs.addSkipped(lineOf(begin), entry, errOrphanContinuation)
			continue
		}
		rawKey, value, err := splitEntry(entry, o.Tag)
		if err == nil {
			err = cmp.Or(checkSeparator(entry, rawKey, value, o), validateKey(rawKey, o.Form))
		}
		if err == nil && o.SingleLine && rawKey[0] == '!' {
			err = errNegatedEntry
		}
		if err != nil {
			errs.addSkipped(lineOf(begin), entry, err)
			continue
		}
		if reason := wrongFormHint(rawKey); reason != "" && o.Form == Keys {
			warnings.addIneffective(lineOf(begin), rawKey, ineffective{reason, true})
		} else if part := ignoredPart(rawKey, value, o); part.reason != "" {
			warnings.addIneffective(lineOf(begin), entry, part)
		}
		if !o.SingleLine && isQuotedCell(entry, value) {
			warnings.addIneffective(lineOf(begin), rawKey, ineffective{reason: "the quotes are part of the value; remove them if a spreadsheet added them"})
		}
		key, ok := e.indexKey(keyBuf[:0], rawKey)
		if !ok {
			continue
		}
		firstOffset, duplicate := e.insert(key, begin, scratch[:0])
		if !duplicate && indexed != nil {
			indexed(key, begin)
		}
		if duplicate && !o.SingleLine {
			reason := fmt.Sprintf("duplicate key %s is ignored: the entry on line %d takes precedence; keep only one",
				abbreviateKey(rawKey), lineOf(firstOffset))
			warnings.addIneffective(lineOf(begin), entry, ineffective{reason, e.differsFrom(firstOffset, string(value))})
		}
	}
}

var (
	errMissingKey         = errors.New("the line has no key before the colon")
	errOrphanContinuation = errors.New("the line starts with whitespace, but there is no previous entry to continue")
	errNotUTF8            = errors.New("the key is not valid UTF-8: save the file as UTF-8")
	errNegatedEntry       = errors.New("a list cannot contain entries negated with !; negate the rule's condition instead, as in !(… in lists.NAME)")
	errMarkup             = errors.New("the line contains HTML, not a table entry")
)

// markup matches the start of an HTML tag. A key can start with < only if it contains an @.
var markup = regexp.MustCompile(`^</?[A-Za-z!][^@]*$`)

// validateKey returns an error if key is not valid in a table of the given form.
func validateKey(key []byte, form Form) error {
	switch {
	case len(bytes.TrimSpace(key)) == 0:
		return errMissingKey
	case form == Nets:
		_, err := ParseNetwork(string(key))
		return err
	case !utf8.Valid(key):
		return errNotUTF8
	case key[0] == '<' && markup.Match(key):
		return errMarkup
	}
	return nil
}

// wrongFormHint explains why a pattern or a CIDR network never matches in a key table. It returns "" for other
// keys.
func wrongFormHint(key []byte) string {
	switch i := bytes.IndexByte(key, '/'); {
	case i == 0 && bytes.IndexByte(key[1:], '/') > 0:
		return "the key looks like a regular expression, which works only in a table with form: patterns"
	case i > 0 && len(key) > i+1 && len(bytes.Trim(key[i+1:], "0123456789")) == 0 && isIPAddress(key[:i]):
		return "the key looks like a CIDR network, which works only in a table with form: nets"
	}
	return ""
}

// indexKey appends the normalized form of an entry's key, without the table's tag, to dst. It returns false if
// the entry does not apply, such as one with another tag.
func (e *entries) indexKey(dst, raw []byte) ([]byte, bool) {
	if e.o.Form == Nets {
		p, err := ParseNetwork(string(raw))
		return appendNetworkKey(dst, p), err == nil
	}
	if e.o.Tag == "" {
		return normalizeKey(dst, raw), true
	}
	if hasPrefixFold(raw, e.o.Tag) {
		return normalizeKey(dst, raw[len(e.o.Tag):]), true
	}
	if !allowsUntagged(e.o.Tag) {
		return nil, false
	}
	for _, t := range tags {
		if t != "ipv6:" && hasPrefixFold(raw, t) {
			return nil, false
		}
	}
	return normalizeKey(append(dst, untaggedPrefix), raw), true
}

// allowsUntagged reports whether Sendmail falls back to an untagged key for this tag.
func allowsUntagged(tag string) bool {
	return strings.EqualFold(tag, "Connect:") || strings.EqualFold(tag, "From:") || strings.EqualFold(tag, "To:")
}

// insert indexes the entry at the given offset. For a duplicate key, it keeps the first entry and returns its
// offset.
func (e *entries) insert(key []byte, offset int, buf []byte) (first int, duplicate bool) {
	hash := maphash.Bytes(e.seed, key)
	i, first, found := e.probe(key, hash, buf)
	if found {
		return first, true
	}
	e.slots[i] = slot{uint32(hash >> 32), uint32(offset) + 1}
	e.count++
	if key[0] == untaggedPrefix && e.o.Tag != "" {
		e.hasUntagged = true
		key = key[1:]
	}
	e.shapes |= ShapeOf(key)
	return 0, false
}

// probe returns the slot of key and its entry's offset, or else the free slot where it belongs.
func (e *entries) probe(key []byte, hash uint64, buf []byte) (i uint64, offset int, found bool) {
	mask := uint64(len(e.slots) - 1)
	for i = hash & mask; e.slots[i].offsetPlusOne != 0; i = (i + 1) & mask {
		if e.slots[i].hash != uint32(hash>>32) {
			continue
		}
		offset = int(e.slots[i].offsetPlusOne) - 1
		_, entry, _, _ := nextEntry(e.text, offset, true) // the key is on the first line
		raw, _, _ := splitEntry(bytes.TrimLeft(entry, " \t"), e.o.Tag)
		if k, _ := e.indexKey(buf, raw); bytes.Equal(k, key) {
			return i, offset, true
		}
	}
	return i, 0, false
}

// locate returns the offset of the entry for key, unless skip, which may be nil, selects its value.
func (e *entries) locate(key, buf []byte, skip func(string) bool) (offset int, found bool) {
	_, offset, found = e.probe(key, maphash.Bytes(e.seed, key), buf)
	return offset, found && (skip == nil || !skip(e.valueAt(offset)))
}

// valueAt returns the value of the entry at the given offset.
func (e *entries) valueAt(offset int) string {
	_, entry, _, _ := nextEntry(e.text, offset, e.o.SingleLine)
	_, text, _ := splitEntry(bytes.TrimLeft(entry, " \t"), e.o.Tag)
	return string(text)
}

// hasShape reports whether the table has a key of this shape.
func (e *entries) hasShape(s Shapes) bool { return e.shapes&s != 0 }

func (e *entries) size() int { return e.count }

// search holds the state of a lookup that tries several keys. It is a struct and not a closure, so that keys
// need no allocation: a policy may query hundreds of tables per recipient.
type search struct {
	table *entries
	skip  func(string) bool
	// matchOffset is the offset of the matching entry, and by is its key if explain is set.
	matchOffset int
	explain     bool
	matchKey    []byte
}

// try reports whether key has an entry, and records its position.
func (s *search) try(key []byte) (found bool) {
	var scratch, untaggedBuf [256]byte
	e := s.table
	s.matchOffset, found = e.locate(key, scratch[:0], s.skip)
	// Fall back to an entry without the table's tag, whose key is indexed with a zero byte in front (untaggedPrefix).
	if !found && e.hasUntagged {
		untaggedKey := append(append(untaggedBuf[:0], 0), key...)
		s.matchOffset, found = e.locate(untaggedKey, scratch[:0], s.skip)
	}
	if found && s.explain {
		s.matchKey = bytes.Clone(key)
	}
	return found
}

// lookUp implements content. It returns the entry for q.Key or, with q.Fallbacks, for the first of its fallback keys
// that has one.
func (e *entries) lookUp(q Query) (a Result, ok bool) {
	var buf [256]byte
	s := search{table: e, skip: q.Skip, explain: q.Explain}
	key := normalizeKey(buf[:0], []byte(q.Key))
	switch {
	case q.Fallbacks && e.o.FallbackForms != nil:
		for fallbackKey := range FallbackKeys(q.Key, e.o.FallbackForms) {
			ok = s.try([]byte(fallbackKey))
			if ok {
				break
			}
		}
	case q.Fallbacks:
		ok = e.tryFallbacks(key, &s)
	default:
		ok = s.try(key) || (e.o.BareLocalParts && e.tryLocalPart(key, &s))
	}
	if !ok {
		return a, false
	}
	a.Text = e.valueAt(s.matchOffset)
	if strings.EqualFold(e.o.Tag, "From:") && strings.EqualFold(a.Text, "RELAY") {
		a.Text = "OK" // senders can be forged, so Sendmail accepts the mail but does not permit relaying
	}
	if q.Explain {
		a.Key = string(s.matchKey)
		a.Line = lineAt(e.text, s.matchOffset)
	}
	return a, true
}

// tryLocalPart looks up only the local-part of an address.
func (e *entries) tryLocalPart(key []byte, s *search) bool {
	at := bytes.LastIndexByte(key, '@')
	return at > 0 && s.try(key[:at])
}

// contains reports whether the list contains text or a wildcard for a parent of its domain. A domain matches
// with or without a leading @.
func (e *entries) contains(text string) bool {
	var buf [256]byte
	s := search{table: e}
	key := normalizeKey(buf[:0], []byte(text))
	at := bytes.LastIndexByte(key, '@')
	if s.try(key) || (at < 0 && e.hasShape(AtDomainShape) && s.try(append([]byte{'@'}, key...))) || (at == 0 && s.try(key[1:])) {
		return true
	}
	return e.tryParentDomains(key[at+1:], &s)
}

// lineAt returns the line number of an offset, counting from 1.
func lineAt(text []byte, offset int) int { return bytes.Count(text[:offset], []byte("\n")) + 1 }

// lineFinder returns a function like lineAt for many offsets. It indexes the lines when it is first called.
func lineFinder(text []byte) func(at int) int {
	var ends []uint32
	return func(at int) int {
		if ends == nil {
			end := 0
			for line := range bytes.Lines(text) {
				end += len(line)
				ends = append(ends, uint32(end))
			}
		}
		before, _ := slices.BinarySearch(ends, uint32(at)+1)
		return before + 1
	}
}

// differsFrom reports whether the entry at an offset has another value than the given one.
func (e *entries) differsFrom(offset int, value string) bool {
	if e.o.Form == Nets {
		return stripComment(e.valueAt(offset)) != stripComment(value)
	}
	return e.valueAt(offset) != value
}

// abbreviateKey shortens a key for an error message.
func abbreviateKey(key []byte) string {
	const limit = 60
	if len(key) > limit {
		return string(key[:limit]) + "…"
	}
	return string(key)
}
