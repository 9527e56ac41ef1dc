package transport

import (
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/hashicorp/raft"
)

const (
	// neighborTimeout is how long a neighbor may take to respond, plus the transfer time at minNeighborRate
	// bytes per second. The neighbor is receiving the entries at about the same time.
	neighborTimeout = 200 * time.Millisecond
	minNeighborRate = 4 << 20
	// leaderFetchTimeout is how long the leader, which already has the entries, may take to respond.
	leaderFetchTimeout = 2 * time.Second
	// maxEntryWait caps the wait that a request for entry data may specify.
	maxEntryWait = 10 * time.Second
	// maxCacheBytes limits the entries cached for neighbors. It exceeds the amount that can be on its way to
	// the log.
	maxCacheBytes = 8 * appendLimit
)

var errNotThere = errors.New("the other replica cannot forward the Raft log entries because it does not have them")

// entryCache holds received entries that are not in the log yet, so that neighbors can fetch them.
type entryCache struct {
	mu      sync.Mutex    // guards the rest
	entries []*raft.Log   // in index order
	bytes   int           // total size of their data
	news    chan struct{} // closed when entries are added; nil if nobody is waiting
}

// add caches received entries. It evicts old ones that are now stored or exceed the limits, and those that the
// new ones repeat or replace, which the log might otherwise never store.
func (n *entryCache) add(entries []*raft.Log, stored func(index, term uint64) bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for last := len(n.entries) - 1; last >= 0 && len(entries) > 0 && n.entries[last].Index >= entries[0].Index; last-- {
		n.bytes -= len(n.entries[last].Data)
		n.entries[last] = nil
		n.entries = n.entries[:last]
	}
	for len(n.entries) > 0 && (len(n.entries) >= maxEntries || n.bytes > maxCacheBytes || stored(n.entries[0].Index, n.entries[0].Term)) {
		n.bytes -= len(n.entries[0].Data)
		n.entries[0] = nil
		n.entries = n.entries[1:]
	}
	for _, e := range entries {
		n.bytes += len(e.Data)
	}
	n.entries = append(n.entries, entries...)
	if n.news != nil {
		close(n.news)
		n.news = nil
	}
}

// find returns the data of a cached entry. If it is missing, news is closed when more entries arrive.
func (n *entryCache) find(index, term uint64) (data []byte, ok bool, news <-chan struct{}) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, e := range n.entries {
		if e.Index == index && e.Term == term {
			return e.Data, true, nil
		}
	}
	if n.news == nil {
		n.news = make(chan struct{})
	}
	return nil, false, n.news
}

// fetchEntries fetches and verifies the omitted data from another replica within patience. That replica may
// wait three quarters of it for the entries to arrive.
func (t *Transport) fetchEntries(target raft.ServerAddress, absent []omittedEntry, patience time.Duration) error {
	frame := appendString([]byte{0, 0, 0, 0, formRequest}, []byte(t.LocalAddr()))
	frame = appendUvarints(frame, uint64((patience * 3 / 4).Milliseconds()), uint64(len(absent)))
	for _, m := range absent {
		frame = appendUvarints(frame, m.entry.Index, m.entry.Term)
	}
	frame = finishExtendedFrame(frame)
	var answer []byte
	end := time.Now().Add(patience)
	err := retryIfStale(func() error {
		l, err := t.connect(&t.links, target, time.Until(end))
		if err != nil {
			return err
		}
		_ = l.SetDeadline(end)
		if _, err = l.Write(frame); err == nil {
			answer, err = readFrame(l)
		}
		if err != nil {
			_ = l.Close()
			return err
		}
		t.links.put(target, l)
		return nil
	})
	if err != nil {
		return err
	}
	return fillOmitted(absent, answer)
}

// fillOmitted assigns the data in a response to the omitted entries, and verifies their lengths and checksums.
func fillOmitted(absent []omittedEntry, answer []byte) error {
	if len(answer) == 0 {
		return errNotThere
	}
	f := fieldReader{rest: answer}
	for _, m := range absent {
		if n := f.readUvarint(); n != m.length {
			return fmt.Errorf("%w: entry %d has %d bytes, expected %d", errMalformed, m.entry.Index, n, m.length)
		}
	}
	for _, m := range absent {
		m.entry.Data = f.readBytes(m.length)
		if xxhash.Sum64(m.entry.Data) != m.sum {
			return fmt.Errorf("%w: entry %d does not match the leader's checksum", errMalformed, m.entry.Index)
		}
	}
	return f.finish()
}

// serveEntries responds to a request for entry data. It waits for the entries as long as the request allows,
// and sends an empty response if they do not arrive.
func (t *Transport) serveEntries(l *link, f fieldReader) error {
	from, patience, count := f.readString(), f.readUvarint(), f.readUvarint()
	wanted := make([]uint64, 0, 2*min(count, maxEntries))
	for range cap(wanted) {
		wanted = append(wanted, f.readUvarint())
	}
	if err := f.finish(); err != nil {
		return err
	}
	t.remote.startFallback(t.zoneOf(string(from)), time.Now())
	end := time.NewTimer(min(time.Duration(min(patience, uint64(maxEntryWait/time.Millisecond)))*time.Millisecond, maxEntryWait))
	defer end.Stop()
	var data net.Buffers
	size := 0
	head := []byte{0, 0, 0, 0}
	for i := 0; i < len(wanted); i += 2 {
		one, ok := t.awaitEntry(wanted[i], wanted[i+1], end.C)
		if size += len(one); !ok || size > frameLimit/2 {
			_, err := l.Write(finishFrame(head[:4], 0))
			return err
		}
		head = appendUvarints(head, uint64(len(one)))
		data = append(data, one)
	}
	all := append(net.Buffers{finishFrame(head, size)}, data...)
	_, err := all.WriteTo(l.Conn)
	return err
}

// awaitEntry returns an entry's data from the cache or the log, waiting until end for it to arrive.
func (t *Transport) awaitEntry(index, term uint64, end <-chan time.Time) (data []byte, ok bool) {
	for {
		data, ok, news := t.cache.find(index, term)
		if ok {
			return data, true
		}
		var stored raft.Log
		if t.o.Entry(index, &stored) == nil && stored.Term == term {
			return stored.Data, true
		}
		select {
		case <-news:
		case <-end:
			return nil, false
		case <-t.done:
			return nil, false
		}
	}
}
