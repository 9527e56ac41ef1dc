package stats

import (
	"cmp"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"math"
	"math/bits"
	"slices"
	"time"
)

// Kind is a dimension by which mail is counted.
type Kind uint8

// The kinds. Their values are stored on disk.
const (
	All    Kind = iota
	Domain      // the recipient's domain
	Host        // the next hop of an attempt
	Client      // the client's IP address
	Login
	Sender
	App   // the name of the API key
	Owner // the application that sent the mail; for a DSN, the relay
	numKinds
)

// kindNames holds the API name of each kind.
var kindNames = [numKinds]string{"", "domain", "host", "client", "login", "sender", "api-key", "application"}

// ParseKind returns the kind with the given API name. The name of All is "".
func ParseKind(name string) (Kind, bool) {
	if name == "app" { // clients of release 28b0bacb send this for api-key
		return App, true
	}
	i := slices.Index(kindNames[:], name)
	return Kind(max(i, 0)), i >= 0
}

// Name identifies a row, such as one domain or sender. The zero Name stands for all mail.
type Name struct {
	Kind Kind
	Text string
}

// The columns of a Row. Their indexes are stored on disk.
const (
	Messages   = iota // accepted messages
	Recipients        // accepted recipients; an alias counts as its members
	Bytes             // accepted bytes
	Delivered         // recipients
	Deferred          // recipients, once per deferral
	Failed            // recipients that were rejected permanently, expired or were bounced by an operator
	Rejected          // 4xx and 5xx replies to clients
	Bounces           // bounces received after delivery
	Complaints
	Queue        // queued messages; for an hour, the maximum of its minutes
	Sampled      // nonzero if Queue is known
	latencyStart // start of the delivery latency histogram: 10 ms, 20 ms, 40 ms, ...
	numColumns   = latencyStart + 26
)

// minLatency is the upper bound of the first latency class.
const minLatency = 10 * time.Millisecond

// Row holds the counts of one name.
type Row [numColumns]int64

// dropRetractions resets negative counts, which retract mail that was counted before the row's period.
func (r *Row) dropRetractions() {
	for i, n := range r {
		r[i] = max(n, 0)
	}
}

// Add adds the counts of other to r. For the queue length it keeps the maximum.
func (r *Row) Add(other *Row) {
	queue := max(r[Queue], other[Queue])
	sampled := max(r[Sampled], other[Sampled])
	for i, n := range other {
		r[i] += n
	}
	r[Queue] = queue
	r[Sampled] = sampled
}

// latencyColumn returns the histogram column for a delivery that took the given time.
func latencyColumn(elapsed time.Duration) int {
	return min(latencyStart+bits.Len64(uint64(max(elapsed-1, 0)/minLatency)), numColumns-1)
}

// Percentile returns the latency within which the given fraction of deliveries completed, rounded up to its
// histogram class. It returns 0 if there were no deliveries.
func (r *Row) Percentile(share float64) time.Duration {
	var total, cumulative int64
	for _, n := range r[latencyStart:] {
		total += n
	}
	for i, n := range r[latencyStart:] {
		cumulative += n
		if n > 0 && float64(cumulative) >= share*float64(total) {
			return minLatency << i
		}
	}
	return 0
}

// activity returns the total by which names are ranked when there are too many to keep.
func (r *Row) activity() int64 {
	return r[Recipients] + r[Delivered] + r[Deferred] + r[Failed] + r[Rejected] + r[Bounces] + r[Complaints] + r[Queue]
}

// The number of names of each kind that a stored bucket keeps. A bucket in memory holds up to twice
// maxNamesPerHour.
const (
	maxNamesPerMinute = 200
	maxNamesPerHour   = 1000
)

// maxNameBytes is the maximum length of a name, the same as that of an SMTP address.
const maxNameBytes = 254

// bucket holds the rows of one source for one minute, or of all sources for one hour.
type bucket struct {
	// weight increases as the bucket becomes more complete. index is the last log entry that it includes.
	weight, index uint64
	// partial has a bit set for each kind from which names were dropped.
	partial uint64
	rows    [numKinds]map[string]*Row
}

// row returns the row for n, creating it if necessary. If the kind has too many names, it first drops the
// least active half.
func (bk *bucket) row(n Name) *Row {
	r := bk.rows[n.Kind][n.Text]
	if r == nil {
		if bk.rows[n.Kind] == nil {
			bk.rows[n.Kind] = map[string]*Row{}
		}
		if len(bk.rows[n.Kind]) >= 2*maxNamesPerHour {
			for _, text := range bk.rankedNames(n.Kind)[maxNamesPerHour:] {
				delete(bk.rows[n.Kind], text)
			}
			bk.partial |= 1 << n.Kind
		}
		r = new(Row)
		bk.rows[n.Kind][n.Text] = r
	}
	return r
}

// rankedNames returns the names of a kind, most active first.
func (bk *bucket) rankedNames(k Kind) []string {
	type sized struct {
		text string
		size int64
	}
	all := make([]sized, 0, len(bk.rows[k]))
	for text, r := range bk.rows[k] {
		all = append(all, sized{text, r.activity()})
	}
	slices.SortFunc(all, func(a, b sized) int { return cmp.Or(cmp.Compare(b.size, a.size), cmp.Compare(a.text, b.text)) })
	names := make([]string, len(all))
	for i := range all {
		names[i] = all[i].text
	}
	return names
}

// bucketFormatVersion is the first byte of a stored bucket. It is followed by weight, index and partial. Each row then has
// its kind, the length of its name, the name, a bitmap of its nonzero columns, and their values. All these
// numbers are varints. A CRC-32 of everything before it ends the bucket. A negative count is stored as the magnitude
// in column numColumns+i, which older versions ignore. Only the columns up to Failed can be negative.
//
// Older versions reject unknown kinds, so a row of kind Owner is stored as kind All with a name. They copy and
// sum such rows, and never show them.
const bucketFormatVersion = 1

var errDamaged = errors.New("the statistics record is corrupt or was written by a newer version")

// encode serializes the bucket, keeping only the given number of the most active names of each kind.
func (bk *bucket) encode(limit int) []byte {
	partial := bk.partial
	for k := range numKinds {
		if len(bk.rows[k]) > limit {
			partial |= 1 << k
		}
	}
	b := binary.AppendUvarint(binary.AppendUvarint(binary.AppendUvarint([]byte{bucketFormatVersion}, bk.weight), bk.index), partial)
	for k := range numKinds {
		names := bk.rankedNames(k)
		stored := k
		if k == Owner {
			stored = All
		}
		for _, text := range names[:min(len(names), limit)] {
			b = append(binary.AppendUvarint(append(b, byte(stored)), uint64(len(text))), text...)
			b = bk.rows[k][text].appendTo(b)
		}
	}
	return binary.BigEndian.AppendUint32(b, crc32.ChecksumIEEE(b))
}

// appendTo appends the bitmap of the row's nonzero columns, and their values.
func (r *Row) appendTo(b []byte) []byte {
	var stored [numColumns + Failed + 1]uint64
	for i, n := range r {
		if n < 0 {
			stored[numColumns+i] = uint64(-n)
		} else {
			stored[i] = uint64(n)
		}
	}
	var present uint64
	for i, n := range stored {
		present |= min(n, 1) << i
	}
	b = binary.AppendUvarint(b, present)
	for _, n := range stored {
		if n > 0 {
			b = binary.AppendUvarint(b, n)
		}
	}
	return b
}

// decodeBucket parses a stored bucket, keeping only the rows for which wanted returns true.
func decodeBucket(b []byte, wanted func(k Kind, text []byte) bool) (*bucket, error) {
	end := len(b) - crc32.Size
	if end < 1 || b[0] != bucketFormatVersion || binary.BigEndian.Uint32(b[end:]) != crc32.ChecksumIEEE(b[:end]) {
		return nil, errDamaged
	}
	b = b[1:end]
	corrupt := false
	next := func() uint64 {
		n, size := binary.Uvarint(b)
		corrupt = corrupt || size <= 0
		b = b[max(size, 0):]
		return n
	}
	decoded := &bucket{weight: next(), index: next(), partial: next()}
	for len(b) > 0 && !corrupt {
		k := next()
		length := next()
		if k >= uint64(numKinds) || length > uint64(len(b)) {
			return nil, errDamaged
		}
		// encode stores the rows of Owner as All with a name.
		if Kind(k) == All && length > 0 {
			k = uint64(Owner)
		}
		text := b[:length]
		b = b[length:]
		var r Row
		// A bitmap lists the nonzero columns. The bits from numColumns on stand for negative values; see Row.appendTo.
		for present := next(); present != 0; present &= present - 1 {
			i := bits.TrailingZeros64(present)
			n := int64(next() & math.MaxInt64)
			switch {
			case i < numColumns:
				r[i] = n
			case i <= numColumns+Failed:
				r[i-numColumns] = -n
			}
		}
		if wanted(Kind(k), text) {
			*decoded.row(Name{Kind(k), string(text)}) = r
		}
	}
	if corrupt {
		return nil, errDamaged
	}
	return decoded, nil
}

// allRows is a filter for decode that keeps every row.
func allRows(Kind, []byte) bool { return true }

// noRows is a filter for decode that keeps only the bucket's header.
func noRows(Kind, []byte) bool { return false }

// add merges other into bk, calling each to combine every pair of rows.
func (bk *bucket) add(other *bucket, combine func(to, more *Row)) {
	bk.partial |= other.partial
	for k := range numKinds {
		for text, r := range other.rows[k] {
			combine(bk.row(Name{k, text}), r)
		}
	}
}
