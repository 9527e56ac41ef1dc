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

var errEntriesMissing = errors.New("the other replica cannot forward the Raft log entries because it does not have them")

// entryCache holds received entries that are not in the log yet, so that neighbors can fetch them.
type entryCache struct {
	mu      sync.Mutex    // guards the rest
	entries []*raft.Log   // in index order
	bytes   int           // total size of their data
	added   chan struct{} // closed when entries are added; nil if nobody is waiting
}

// add caches received entries. It evicts old ones that are now stored or exceed the limits, and those that the
// new ones repeat or replace, which the log might otherwise never store.
func (c *entryCache) add(entries []*raft.Log, stored func(index, term uint64) bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for last := len(c.entries) - 1; last >= 0 && len(entries) > 0 && c.entries[last].Index >= entries[0].Index; last-- {
		c.bytes -= len(c.entries[last].Data)
		c.entries[last] = nil
		c.entries = c.entries[:last]
	}
	for len(c.entries) > 0 && (len(c.entries) >= maxEntries || c.bytes > maxCacheBytes || stored(c.entries[0].Index, c.entries[0].Term)) {
		c.bytes -= len(c.entries[0].Data)
		c.entries[0] = nil
		c.entries = c.entries[1:]
	}
	for _, e := range entries {
		c.bytes += len(e.Data)
	}
	c.entries = append(c.entries, entries...)
	if c.added != nil {
		close(c.added)
		c.added = nil
	}
}

// find returns the data of a cached entry. If it is missing, news is closed when more entries arrive.
func (c *entryCache) find(index, term uint64) (data []byte, ok bool, added <-chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, e := range c.entries {
		if e.Index == index && e.Term == term {
			return e.Data, true, nil
		}
	}
	if c.added == nil {
		c.added = make(chan struct{})
	}
	return nil, false, c.added
}

// fetchEntries fetches and verifies the omitted data from another replica within timeout. That replica may
// wait three quarters of it for the entries to arrive.
func (t *Transport) fetchEntries(target raft.ServerAddress, omitted []omittedEntry, timeout time.Duration) error {
	frame := appendString([]byte{0, 0, 0, 0, flagRequest}, []byte(t.LocalAddr()))
	frame = appendUvarints(frame, uint64((timeout * 3 / 4).Milliseconds()), uint64(len(omitted)))
	for _, m := range omitted {
		frame = appendUvarints(frame, m.entry.Index, m.entry.Term)
	}
	frame = finishExtendedFrame(frame)
	var resp []byte
	end := time.Now().Add(timeout)
	err := retryIfStale(func() error {
		l, err := t.connect(&t.links, target, time.Until(end))
		if err != nil {
			return err
		}
		_ = l.SetDeadline(end)
		_, err = l.Write(frame)
		if err == nil {
			resp, err = readFrame(l)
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
	return fillOmitted(omitted, resp)
}

// fillOmitted assigns the data in a response to the omitted entries, and verifies their lengths and checksums.
func fillOmitted(omitted []omittedEntry, resp []byte) error {
	if len(resp) == 0 {
		return errEntriesMissing
	}
	f := fieldReader{rest: resp}
	for _, m := range omitted {
		if n := f.readUvarint(); n != m.length {
			return fmt.Errorf("%w: entry %d has %d bytes, expected %d", errMalformed, m.entry.Index, n, m.length)
		}
	}
	for _, m := range omitted {
		m.entry.Data = f.readBytes(m.length)
		if xxhash.Sum64(m.entry.Data) != m.checksum {
			return fmt.Errorf("%w: entry %d does not match the leader's checksum", errMalformed, m.entry.Index)
		}
	}
	return f.finish()
}

// serveEntries responds to a request for entry data. It waits for the entries as long as the request allows,
// and sends an empty response if they do not arrive.
func (t *Transport) serveEntries(l *appendConn, f fieldReader) error {
	from := f.readString()
	timeout := f.readUvarint()
	count := f.readUvarint()
	wanted := make([]uint64, 0, 2*min(count, maxEntries)) // pairs of index and term
	for range cap(wanted) {
		wanted = append(wanted, f.readUvarint())
	}
	if err := f.finish(); err != nil {
		return err
	}
	t.remote.startFallback(t.remoteZoneOf(string(from)), time.Now())
	deadline := time.NewTimer(min(time.Duration(min(timeout, uint64(maxEntryWait/time.Millisecond)))*time.Millisecond, maxEntryWait))
	defer deadline.Stop()
	var data net.Buffers
	size := 0
	head := []byte{0, 0, 0, 0} // reserved for the frame's length
	for i := 0; i < len(wanted); i += 2 {
		entryData, ok := t.awaitEntry(wanted[i], wanted[i+1], deadline.C)
		size += len(entryData)
		if !ok || size > frameLimit/2 {
			_, err := l.Write(finishFrame(head[:4], 0))
			return err
		}
		head = appendUvarints(head, uint64(len(entryData)))
		data = append(data, entryData)
	}
	all := append(net.Buffers{finishFrame(head, size)}, data...)
	_, err := all.WriteTo(l.Conn)
	return err
}

// awaitEntry returns an entry's data from the cache or the log, waiting until deadline for it to arrive.
func (t *Transport) awaitEntry(index, term uint64, deadline <-chan time.Time) (data []byte, ok bool) {
	for {
		data, ok, added := t.cache.find(index, term)
		if ok {
			return data, true
		}
		var stored raft.Log
		if t.o.ReadEntry(index, &stored) == nil && stored.Term == term {
			return stored.Data, true
		}
		select {
		case <-added:
		case <-deadline:
			return nil, false
		case <-t.done:
			return nil, false
		}
	}
}
