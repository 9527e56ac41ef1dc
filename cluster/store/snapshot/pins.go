package snapshot

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"
)

// ErrReleased means that the view has expired or been replaced. Request a new manifest.
var ErrReleased = errors.New("the sending node no longer has this snapshot, so the transfer must start over")

const (
	// PinIdleTimeout is how long a view stays pinned without a chunk request.
	PinIdleTimeout = 2 * time.Minute
	// MaxPinAge is the longest time that a view stays pinned, since it keeps deleted data on disk.
	MaxPinAge = 2 * time.Hour
)

// PinnableView is a consistent snapshot of a state, such as store.View. It may be read concurrently.
type PinnableView interface {
	// WriteTo writes the whole stream, with one Write each for the header, every frame and the trailer.
	WriteTo(w io.Writer) (int64, error)
	// WriteFrames writes the frames, starting with the one whose first key is from.
	WriteFrames(w io.Writer, from []byte) error
	// Close releases the view.
	Close()
}

// Pins holds the views that other members are fetching, at most one per shard. It is safe for concurrent use.
type Pins struct {
	mu       sync.Mutex // guards the rest
	pins     map[uint16]*pin
	closed   bool
	servedAt time.Time      // when a chunk was last requested
	reading  sync.WaitGroup // goroutines that are using a view
}

// pin is a pinned view.
type pin struct {
	shard    uint16
	view     PinnableView
	manifest *Manifest // nil while it is being computed, or if that failed
	err      error
	chunker  *chunker
	ready    chan struct{}

	users    int // guarded by Pins.mu, as are the fields below
	released bool
	idle     *time.Timer
	expiry   *time.Timer
}

// NewPins returns an empty set.
func NewPins() *Pins { return &Pins{pins: map[uint16]*pin{}} }

// Pin returns the manifest of a view of the shard. It reuses the pinned view if that has applied at least
// index, so that an interrupted transfer can resume. Otherwise it calls open and reads the new view once, at
// rate bytes per second (0 means unlimited). A view keeps deleted data on disk, so it is released after PinIdleTimeout
// without a chunk request, and at the latest after MaxPinAge.
func (p *Pins) Pin(ctx context.Context, shard uint16, index uint64, rate int64, open func() PinnableView) (*Manifest, error) {
	for {
		p.mu.Lock()
		if p.closed {
			p.mu.Unlock()
			return nil, ErrReleased
		}
		old := p.pins[shard]
		if old == nil {
			n := &pin{shard: shard, ready: make(chan struct{}), users: 1}
			p.pins[shard] = n
			p.reading.Add(1)
			p.mu.Unlock()
			return p.buildManifest(ctx, n, rate, open)
		}
		p.mu.Unlock()
		select {
		case <-old.ready:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		if p.reuseOrRelease(old, index) {
			return old.manifest, nil
		}
	}
}

// reuseOrRelease reports whether the pin n is valid and has applied index. If so it resets the idle timer, and
// otherwise it releases the pin.
func (p *Pins) reuseOrRelease(n *pin, index uint64) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if n.err == nil && !n.released && n.manifest.Header.Applied >= index {
		n.idle.Reset(PinIdleTimeout)
		return true
	}
	p.releaseLocked(n)
	return false
}

// buildManifest opens a view for n, reads it once to compute its manifest, and starts the expiry timers.
func (p *Pins) buildManifest(ctx context.Context, n *pin, rate int64, open func() PinnableView) (*Manifest, error) {
	view := open()
	splitter := newChunker()
	// Throttle a parallel writer, because the chunker needs whole frames.
	_, err := view.WriteTo(io.MultiWriter(splitter, NewThrottledWriter(ctx, io.Discard, rate)))
	m := &Manifest{Chunks: splitter.chunks}
	_, _ = rand.Read(m.ID[:]) // never fails
	if err == nil {
		m.Header, err = NewReader(bytes.NewReader(splitter.header)).Header()
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	defer close(n.ready)
	defer p.endUseLocked(n)
	n.view = view
	n.chunker = splitter
	switch {
	case err != nil:
		n.err = fmt.Errorf("cannot determine the size of shard %d: %w", n.shard, err)
		p.releaseLocked(n)
	case n.released: // meanwhile
		n.err = ErrReleased
	default:
		n.manifest = m
		n.idle = time.AfterFunc(PinIdleTimeout, func() { p.expire(n) })
		n.expiry = time.AfterFunc(MaxPinAge, func() { p.expire(n) })
	}
	return n.manifest, n.err
}

// expire releases a pin when one of its timers fires.
func (p *Pins) expire(n *pin) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.releaseLocked(n)
}

// Chunk returns chunk i of a pinned view. It fails with ErrReleased if the view is no longer pinned.
func (p *Pins) Chunk(shard uint16, id PinID, i int) ([]byte, error) {
	p.mu.Lock()
	n := p.pins[shard]
	if n == nil || n.manifest == nil || n.manifest.ID != id {
		p.mu.Unlock()
		return nil, ErrReleased
	}
	if i < 0 || i >= len(n.chunker.chunks) {
		p.mu.Unlock()
		return nil, fmt.Errorf("%w: the requested chunk %d does not exist", ErrInvalidTransfer, i)
	}
	n.users++
	p.servedAt = time.Now()
	p.reading.Add(1)
	p.mu.Unlock()

	b, err := n.chunker.regenerate(n.view, i)

	p.mu.Lock()
	defer p.mu.Unlock()
	if !n.released {
		n.idle.Reset(PinIdleTimeout)
	}
	p.endUseLocked(n)
	return b, err
}

// Release releases a pin early, once its receiver has all chunks.
func (p *Pins) Release(shard uint16, id PinID) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if n := p.pins[shard]; n != nil && n.manifest != nil && n.manifest.ID == id {
		p.releaseLocked(n)
	}
}

// Pinned reports whether a view of the shard is pinned.
func (p *Pins) Pinned(shard uint16) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.pins[shard] != nil
}

// ReleaseUpTo releases the shard's pin if its view has applied no more than index.
func (p *Pins) ReleaseUpTo(shard uint16, index uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if n := p.pins[shard]; n != nil && n.manifest != nil && n.manifest.Header.Applied <= index {
		p.releaseLocked(n)
	}
}

// LastTransfer returns when a chunk was last requested, or the current time while the
// shard's view is being measured.
func (p *Pins) LastTransfer(shard uint16) time.Time {
	p.mu.Lock()
	defer p.mu.Unlock()
	if n := p.pins[shard]; n != nil && n.manifest == nil {
		return time.Now()
	}
	return p.servedAt
}

// releaseLocked removes the pin. Its view is closed now, or by its last reader.
func (p *Pins) releaseLocked(n *pin) {
	if n.released {
		return
	}
	n.released = true
	if p.pins[n.shard] == n {
		delete(p.pins, n.shard)
	}
	if n.idle != nil {
		n.idle.Stop()
		n.expiry.Stop()
	}
	if n.users == 0 {
		n.view.Close()
	}
}

// endUseLocked ends one use of the pin, and closes the view if it was the last use of a released pin.
func (p *Pins) endUseLocked(n *pin) {
	n.users--
	if n.released && n.users == 0 {
		n.view.Close()
	}
	p.reading.Done()
}

// Close releases every pin and waits until their views are closed.
func (p *Pins) Close() {
	p.mu.Lock()
	p.closed = true
	for _, n := range p.pins {
		p.releaseLocked(n)
	}
	p.mu.Unlock()
	p.reading.Wait()
}
