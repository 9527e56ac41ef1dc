package copies

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
)

// Key prefixes in a shard's state.
const (
	counters = 'a'
	content  = 'c'
	message  = 'm' // one row per queued message
)

// A message ID has 20 characters, of which the last eight are random.
const (
	idLength = 20
	drawn    = 8
	alphabet = "0123456789abcdefghjkmnpqrstvwxyz"
)

// Multiply reads the backup from and writes a new backup with count messages, all copies of the originals. No
// original may be in flight, held or partly uploaded. It fails if the file to exists.
func Multiply(from, to string, count int64) error {
	header, sections, err := read(from)
	if err != nil {
		return err
	}
	out, err := create(to, header)
	if err != nil {
		return err
	}
	for i, s := range sections {
		share := count / int64(len(sections))
		if int64(i) < count%int64(len(sections)) {
			share++
		}
		if err := s.multiply(share, out); err != nil {
			return errors.Join(fmt.Errorf("section %d: %w", i+1, err), out.close())
		}
	}
	return out.close()
}

// multiply writes the section with count messages.
func (s section) multiply(count int64, out *output) error {
	b, err := newBook(s.rows, count)
	if err != nil {
		return err
	}
	var pairs, size int64
	for _, g := range b.groups {
		g.each(b, func(times int64, r row) {
			pairs += times
			size += times * r.size()
		})
	}
	return out.section(s.header, pairs, size, func(pair func(row)) {
		for _, g := range b.groups {
			g.write(b, pair)
		}
	})
}

// clone is a copy of a message under a new ID.
type twin struct {
	id [idLength]byte
	of int // index of the original message
}

// sectionPlan describes the rows to write for one section.
type book struct {
	messages map[string]int // index of each original, by ID
	twins    []twin         // sorted by ID
	twinsOf  [][]int        // for each original, ascending indexes into clones
	groups   []group
}

// group is a run of consecutive rows whose keys share the prefix before the message ID. Their copies are
// written in ID order.
type group struct {
	prefix []byte
	rows   map[int][]row // by original; keys hold only the part after the ID
	single row           // if rows is nil, a row that belongs to no message
}

// newSectionPlan plans count copies of the messages in rows.
func newBook(rows []row, count int64) (*book, error) {
	b := &book{messages: map[string]int{}}
	var ids []string
	for _, r := range rows {
		if r.key[0] == message && len(r.key) == 1+idLength {
			b.messages[string(r.key[1:])] = len(ids)
			ids = append(ids, string(r.key[1:]))
		}
	}
	if len(ids) == 0 {
		return nil, errors.New("it has no open message that could be copied")
	}
	b.draw(ids, count)
	b.sort(rows)
	return b, b.count()
}

// generateIDs gives each copy an ID with a unique suffix and the prefix of an arbitrary original, so that
// copies of one message are not adjacent and do not compress against each other.
func (b *book) draw(ids []string, count int64) {
	b.twins = make([]twin, count)
	b.twinsOf = make([][]int, len(ids))
	for i := range b.twins {
		// Multiplying by an odd number is a permutation, so suffixes are unique.
		end := uint64(i) * 0x9e3779b97f4a7c15 & (1<<(5*drawn) - 1)
		t := &b.twins[i]
		t.of = i % len(ids)
		copy(t.id[:], ids[end%uint64(len(ids))])
		for j := range drawn {
			t.id[idLength-1-j] = alphabet[end>>(5*j)&31]
		}
	}
	slices.SortFunc(b.twins, func(x, y twin) int { return bytes.Compare(x.id[:], y.id[:]) })
	for i, t := range b.twins {
		b.twinsOf[t.of] = append(b.twinsOf[t.of], i)
	}
}

// groupRows divides rows into groups.
func (b *book) sort(rows []row) {
	for _, r := range rows {
		at, of := b.about(r.key)
		if at < 0 {
			b.groups = append(b.groups, group{single: r})
			continue
		}
		prefix := r.key[:at]
		last := len(b.groups) - 1
		if last < 0 || !bytes.Equal(b.groups[last].prefix, prefix) {
			b.groups = append(b.groups, group{prefix: prefix, rows: map[int][]row{}})
			last++
		}
		g := b.groups[last]
		g.rows[of] = append(g.rows[of], row{r.key[at+idLength:], r.value})
	}
}

// findMessageID returns the offset of a message ID in key and the index of that message. The offset is -1 if
// key has none.
func (b *book) about(key []byte) (at, of int) {
	for at := 1; at+idLength <= len(key); at++ {
		if n, ok := b.messages[string(key[at:at+idLength])]; ok {
			return at, n
		}
	}
	return -1, 0
}

// each calls f with each row of the group and its number of copies.
func (g group) each(b *book, f func(times int64, r row)) {
	if g.rows == nil {
		f(1, g.single)
		return
	}
	whole := make([]byte, len(g.prefix)+idLength)
	for of, rows := range g.rows {
		for _, r := range rows {
			f(int64(len(b.twinsOf[of])), row{append(whole[:len(whole):len(whole)], r.key...), r.value})
		}
	}
}

// write calls pair with the copies of the group's rows, in key order.
func (g group) write(b *book, pair func(row)) {
	if g.rows == nil {
		pair(g.single)
		return
	}
	var places []int
	for of := range g.rows {
		places = append(places, b.twinsOf[of]...)
	}
	slices.Sort(places)
	names := b.names()
	var key, value []byte
	for _, place := range places {
		t := &b.twins[place]
		for _, r := range g.rows[t.of] {
			key = append(append(append(key[:0], g.prefix...), t.id[:]...), r.key...)
			value = append(value[:0], r.value...)
			if g.prefix[0] != content { // content must keep matching its digest
				rename(value, names[t.of], t.id[:])
			}
			pair(row{key, value})
		}
	}
}

// originalIDs returns the IDs of the original messages, by index.
func (b *book) names() [][]byte {
	names := make([][]byte, len(b.messages))
	for id, n := range b.messages {
		names[n] = []byte(id)
	}
	return names
}

// replaceID replaces every occurrence of the ID from in value with to, in place.
func rename(value, from, to []byte) {
	for at := bytes.Index(value, from); at >= 0; at = bytes.Index(value, from) {
		copy(value[at:], to)
		value = value[at+len(to):]
	}
}
