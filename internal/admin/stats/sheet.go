package stats

import (
	"cmp"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"math/bits"
	"slices"
	"time"
)

// Kind is what mail is counted by.
type Kind uint8

// The kinds. Their numbers are stored.
const (
	All    Kind = iota
	Domain      // of a recipient
	Host        // that was tried
	Client      // by its address
	Login
	Sender
	App
	kinds
)

// kindNames are what people and the API call the kinds.
var kindNames = [kinds]string{"", "domain", "host", "client", "login", "sender", "app"}

// KindOf finds a kind by its name; "" is All.
func KindOf(name string) (Kind, bool) {
	i := slices.Index(kindNames[:], name)
	return Kind(max(i, 0)), i >= 0
}

// Name is whose mail is counted. The zero Name is all mail.
type Name struct {
	Kind Kind
	Text string
}

// The numbers of a row. Their places are stored.
const (
	Messages   = iota // accepted
	Recipients        // of these
	Bytes             // of these
	Delivered         // recipients
	Deferred          // recipients, each time
	Failed            // recipients: refused for good, or expired
	Refused           // replies of 4yz and 5yz to clients
	Bounces           // that came back later
	Complaints
	Queue   // open messages; of an hour, those of its fullest minute
	Sampled // not 0 where Queue is known
	times   // deliveries by how long they took: within 10 ms, 20 ms, 40 ms …
	numbers = times + 26
)

// shortest is the upper bound of the first class of times.
const shortest = 10 * time.Millisecond

// Row is what was counted under a name.
type Row [numbers]uint64

// Add adds the counts of another row. Of the queue's lengths the greater one stays.
func (r *Row) Add(other *Row) {
	queue, sampled := max(r[Queue], other[Queue]), max(r[Sampled], other[Sampled])
	for i, n := range other {
		r[i] += n
	}
	r[Queue], r[Sampled] = queue, sampled
}

// timeClass is the number of a row that counts deliveries which took so long.
func timeClass(took time.Duration) int {
	return min(times+bits.Len64(uint64(max(took-1, 0)/shortest)), numbers-1)
}

// Within is the time in which a share of the deliveries arrived, rounded up to its class; 0 where
// there were none.
func (r *Row) Within(share float64) time.Duration {
	var all, seen uint64
	for _, n := range r[times:] {
		all += n
	}
	for i, n := range r[times:] {
		if seen += n; n > 0 && float64(seen) >= share*float64(all) {
			return shortest << i
		}
	}
	return 0
}

// size says which names stay where there are too many.
func (r *Row) size() uint64 {
	return r[Recipients] + r[Delivered] + r[Deferred] + r[Failed] + r[Refused] + r[Bounces] + r[Complaints] + r[Queue]
}

// How many names of each kind a sheet keeps: that of a minute, and that of an hour. While one is
// written it has up to twice as many as that of an hour.
const (
	ofMinute = 200
	ofHour   = 1000
)

// longestName bounds a name, octets. An address of SMTP has 254 at most.
const longestName = 254

// sheet has the rows of one source for one minute, or of all sources for an hour.
type sheet struct {
	// weight grows with what the sheet has seen. index is that of the last entry of a log that it has.
	weight, index uint64
	// partial has a bit for each kind of which names were left out.
	partial uint64
	rows    [kinds]map[string]*Row
}

// row is that of a name, to be counted in.
func (s *sheet) row(n Name) *Row {
	r := s.rows[n.Kind][n.Text]
	if r == nil {
		if s.rows[n.Kind] == nil {
			s.rows[n.Kind] = map[string]*Row{}
		}
		if len(s.rows[n.Kind]) >= 2*ofHour {
			for _, text := range s.ranked(n.Kind)[ofHour:] {
				delete(s.rows[n.Kind], text)
			}
			s.partial |= 1 << n.Kind
		}
		r = new(Row)
		s.rows[n.Kind][n.Text] = r
	}
	return r
}

// ranked are the names of a kind, the one with most mail first.
func (s *sheet) ranked(k Kind) []string {
	type sized struct {
		text string
		size uint64
	}
	all := make([]sized, 0, len(s.rows[k]))
	for text, r := range s.rows[k] {
		all = append(all, sized{text, r.size()})
	}
	slices.SortFunc(all, func(a, b sized) int { return cmp.Or(cmp.Compare(b.size, a.size), cmp.Compare(a.text, b.text)) })
	names := make([]string, len(all))
	for i := range all {
		names[i] = all[i].text
	}
	return names
}

// format is the first octet of a stored sheet. Behind it stand weight, index and partial; then for
// each row its kind, the length of its name, the name, a bit for each number that is not 0, and these
// numbers. All numbers are varints. A CRC-32 of all that ends it.
const format = 1

var errDamaged = errors.New("the statistics record is corrupt or was written by a newer version")

// encode writes the sheet with at most so many names of each kind.
func (s *sheet) encode(most int) []byte {
	partial := s.partial
	for k := range kinds {
		if len(s.rows[k]) > most {
			partial |= 1 << k
		}
	}
	b := binary.AppendUvarint(binary.AppendUvarint(binary.AppendUvarint([]byte{format}, s.weight), s.index), partial)
	for k := range kinds {
		names := s.ranked(k)
		for _, text := range names[:min(len(names), most)] {
			b = append(binary.AppendUvarint(append(b, byte(k)), uint64(len(text))), text...)
			var present uint64
			r := s.rows[k][text]
			for i, n := range r {
				present |= min(n, 1) << i
			}
			b = binary.AppendUvarint(b, present)
			for _, n := range r {
				if n > 0 {
					b = binary.AppendUvarint(b, n)
				}
			}
		}
	}
	return binary.BigEndian.AppendUint32(b, crc32.ChecksumIEEE(b))
}

// decode reads a sheet, with the rows for which wanted says so.
func decode(b []byte, wanted func(k Kind, text []byte) bool) (*sheet, error) {
	end := len(b) - crc32.Size
	if end < 1 || b[0] != format || binary.BigEndian.Uint32(b[end:]) != crc32.ChecksumIEEE(b[:end]) {
		return nil, errDamaged
	}
	b, broken := b[1:end], false
	next := func() uint64 {
		n, size := binary.Uvarint(b)
		broken = broken || size <= 0
		b = b[max(size, 0):]
		return n
	}
	s := &sheet{weight: next(), index: next(), partial: next()}
	for len(b) > 0 && !broken {
		k, length := next(), next()
		if k >= uint64(kinds) || length > uint64(len(b)) {
			return nil, errDamaged
		}
		text := b[:length]
		b = b[length:]
		var r Row
		for present := next(); present != 0; present &= present - 1 {
			if i, n := bits.TrailingZeros64(present), next(); i < numbers {
				r[i] = n
			}
		}
		if wanted(Kind(k), text) {
			*s.row(Name{Kind(k), string(text)}) = r
		}
	}
	if broken {
		return nil, errDamaged
	}
	return s, nil
}

func everything(Kind, []byte) bool { return true }

func nothing(Kind, []byte) bool { return false }

// add adds the rows of another sheet; each does that for one row.
func (s *sheet) add(other *sheet, each func(to, more *Row)) {
	s.partial |= other.partial
	for k := range kinds {
		for text, r := range other.rows[k] {
			each(s.row(Name{k, text}), r)
		}
	}
}
