package scale

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
)

// Key prefixes in a shard's state.
const (
	countersKeyPrefix = 'a'
	contentKeyPrefix  = 'c'
	messageKeyPrefix  = 'm' // one row per queued message
)

// A message ID has 20 characters, of which the last eight are random.
const (
	idLength     = 20
	randomLength = 8
	idAlphabet   = "0123456789abcdefghjkmnpqrstvwxyz"
)

// inflateBackup reads the backup from and writes a new backup with count messages, all copies of the originals. No
// original may be in flight, held or partly uploaded. It fails if the file to exists.
//
// Restoring the result takes minutes, whereas sending as many messages would take hours. The rows are those that the
// relay wrote, with only the ID changed. This depends on the backup framing (cluster/store/backup and
// cluster/store/snapshot), on a message's rows having its 20-character ID in their keys, and on the key prefixes
// (queue/state) of queued messages, content and counters.
func inflateBackup(from, to string, count int64) error {
	header, sections, err := readBackup(from)
	if err != nil {
		return err
	}
	out, err := createBackup(to, header)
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
func (s backupSection) multiply(count int64, out *backupWriter) error {
	b, err := newSectionPlan(s.rows, count)
	if err != nil {
		return err
	}
	var pairs, size int64
	for _, g := range b.groups {
		g.each(b, func(times int64, r backupRow) {
			pairs += times
			size += times * r.size()
		})
	}
	return out.writeSection(s.header, pairs, size, func(pair func(backupRow)) {
		for _, g := range b.groups {
			g.write(b, pair)
		}
	})
}

// messageCopy is a copy of a message under a new ID.
type messageCopy struct {
	id       [idLength]byte
	original int // index of the original message
}

// sectionPlan describes the rows to write for one section.
type sectionPlan struct {
	messages map[string]int // index of each original, by ID
	clones   []messageCopy  // sorted by ID
	clonesOf [][]int        // for each original, ascending indexes into clones
	groups   []rowGroup
}

// rowGroup is a run of consecutive rows whose keys share the prefix before the message ID. Their copies are
// written in ID order.
type rowGroup struct {
	prefix []byte
	rows   map[int][]backupRow // by original; keys hold only the part after the ID
	single backupRow           // if rows is nil, a row that belongs to no message
}

// newSectionPlan plans count copies of the messages in rows.
func newSectionPlan(rows []backupRow, count int64) (*sectionPlan, error) {
	b := &sectionPlan{messages: map[string]int{}}
	var ids []string
	for _, r := range rows {
		if r.key[0] == messageKeyPrefix && len(r.key) == 1+idLength {
			b.messages[string(r.key[1:])] = len(ids)
			ids = append(ids, string(r.key[1:]))
		}
	}
	if len(ids) == 0 {
		return nil, errors.New("the backup has no queued message to copy")
	}
	b.generateIDs(ids, count)
	b.groupRows(rows)
	return b, b.updateCounters()
}

// generateIDs gives each copy an ID with a unique suffix and the prefix of an arbitrary original, so that
// copies of one message are not adjacent and do not compress against each other.
func (p *sectionPlan) generateIDs(ids []string, count int64) {
	p.clones = make([]messageCopy, count)
	p.clonesOf = make([][]int, len(ids))
	for i := range p.clones {
		// Multiplying by an odd number is a permutation, so suffixes are unique.
		end := uint64(i) * 0x9e3779b97f4a7c15 & (1<<(5*randomLength) - 1)
		t := &p.clones[i]
		t.original = i % len(ids)
		copy(t.id[:], ids[end%uint64(len(ids))])
		for j := range randomLength {
			t.id[idLength-1-j] = idAlphabet[end>>(5*j)&31]
		}
	}
	slices.SortFunc(p.clones, func(x, y messageCopy) int { return bytes.Compare(x.id[:], y.id[:]) })
	for i, t := range p.clones {
		p.clonesOf[t.original] = append(p.clonesOf[t.original], i)
	}
}

// groupRows divides rows into groups.
func (p *sectionPlan) groupRows(rows []backupRow) {
	for _, r := range rows {
		at, of := p.findMessageID(r.key)
		if at < 0 {
			p.groups = append(p.groups, rowGroup{single: r})
			continue
		}
		prefix := r.key[:at]
		last := len(p.groups) - 1
		if last < 0 || !bytes.Equal(p.groups[last].prefix, prefix) {
			p.groups = append(p.groups, rowGroup{prefix: prefix, rows: map[int][]backupRow{}})
			last++
		}
		g := p.groups[last]
		g.rows[of] = append(g.rows[of], backupRow{r.key[at+idLength:], r.value})
	}
}

// findMessageID returns the offset of a message ID in key and the index of that message. The offset is -1 if
// key has none.
func (p *sectionPlan) findMessageID(key []byte) (offset, index int) {
	for offset := 1; offset+idLength <= len(key); offset++ {
		if n, ok := p.messages[string(key[offset:offset+idLength])]; ok {
			return offset, n
		}
	}
	return -1, 0
}

// each calls f with each row of the group and its number of copies.
func (g rowGroup) each(b *sectionPlan, f func(times int64, r backupRow)) {
	if g.rows == nil {
		f(1, g.single)
		return
	}
	whole := make([]byte, len(g.prefix)+idLength)
	for of, rows := range g.rows {
		for _, r := range rows {
			f(int64(len(b.clonesOf[of])), backupRow{append(whole[:len(whole):len(whole)], r.key...), r.value})
		}
	}
}

// write calls pair with the copies of the group's rows, in key order.
func (g rowGroup) write(b *sectionPlan, pair func(backupRow)) {
	if g.rows == nil {
		pair(g.single)
		return
	}
	var places []int
	for of := range g.rows {
		places = append(places, b.clonesOf[of]...)
	}
	slices.Sort(places)
	names := b.originalIDs()
	var key, value []byte
	for _, place := range places {
		t := &b.clones[place]
		for _, r := range g.rows[t.original] {
			key = append(append(append(key[:0], g.prefix...), t.id[:]...), r.key...)
			value = append(value[:0], r.value...)
			if g.prefix[0] != contentKeyPrefix { // content must keep matching its digest
				replaceID(value, names[t.original], t.id[:])
			}
			pair(backupRow{key, value})
		}
	}
}

// originalIDs returns the IDs of the original messages, by index.
func (p *sectionPlan) originalIDs() [][]byte {
	names := make([][]byte, len(p.messages))
	for id, n := range p.messages {
		names[n] = []byte(id)
	}
	return names
}

// replaceID replaces every occurrence of the ID from in value with to, in place.
func replaceID(value, from, to []byte) {
	for at := bytes.Index(value, from); at >= 0; at = bytes.Index(value, from) {
		copy(value[at:], to)
		value = value[at+len(to):]
	}
}
