package api

import (
	"context"
	"errors"
	"io"
	"net/http"
	"sync"
	"time"

	"connectrpc.com/connect"
	"golang.org/x/sync/semaphore"

	"quorumta/queue/spool"
)

const (
	// inMemory is the room for requests. A message takes about three times its request.
	inMemory = 64 << 20
	// small is a request that needs no room, and the longest that is no message.
	small = 64 << 10
	// mostPacked is how many times as long a compressed request can be (RFC 1951).
	mostPacked = 1032
	// roomTime is how long a request waits for room.
	roomTime = 10 * time.Second
	// halfSent is how many requests of the longest kind an application may have on the disk, of which
	// the rest is still to come.
	halfSent = 16
)

// room is what large requests are given when all of them is here. Before that they wait on the disk, and
// take nothing from others: who announces much and sends nothing has nothing.
type room struct {
	spool *spool.Room
	// all is how much of them is in memory at a time, octets, and most the longest request.
	all  *semaphore.Weighted
	most int64

	mu   sync.Mutex // guards apps
	apps map[string]*share
}

// share is what an application has of it.
type share struct {
	users int
	// memory is half of all, so that an application does not keep out others; disk is for what has come
	// of its requests.
	memory, disk *semaphore.Weighted
}

func newRoom(dir string, most int64) *room {
	return &room{spool: spool.NewRoom(dir), all: semaphore.NewWeighted(max(inMemory, most)), most: most, apps: map[string]*share{}}
}

// of is the share of an application, until leave is called.
func (m *room) of(application string) (s *share, leave func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	s = m.apps[application]
	if s == nil {
		s = &share{memory: semaphore.NewWeighted(max(inMemory/2, m.most)), disk: semaphore.NewWeighted(halfSent * m.most)}
		m.apps[application] = s
	}
	s.users++
	return s, func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		if s.users--; s.users == 0 {
			delete(m.apps, application)
		}
	}
}

// errBusy is told to an application that may try again.
var errBusy = errors.New("too many large requests are in progress; try again later")

// enter reads a message that is not small, and waits until there is room for it. leave gives back what it
// has, also after an error.
func (m *room) enter(r *http.Request, application string) (leave func(), err error) {
	var undo []func()
	leave = func() {
		for _, f := range undo {
			defer f()
		}
	}
	if !sends(r.URL.Path) || r.ContentLength >= 0 && r.ContentLength <= small && !packed(r) {
		return leave, nil
	}
	s, gone := m.of(application)
	undo = append(undo, gone)
	body := m.spool.Create()
	undo = append(undo, func() { _ = body.Close() }) // nobody needs it any more
	came, err := m.read(r.Body, s, body)
	undo = append(undo, func() { s.disk.Release(came) })
	if err != nil {
		return leave, err
	}
	r.Body = io.NopCloser(body.Reader())
	r.ContentLength = came
	release, err := m.reserve(r.Context(), application, m.reservation(r))
	if err == nil {
		undo = append(undo, release)
	}
	return leave, err
}

// reservation returns the memory that enter reserves for a request, in bytes.
func (m *room) reservation(r *http.Request) int64 {
	size := r.ContentLength
	if packed(r) {
		size = min(size*mostPacked, m.most)
	}
	if size <= small {
		return 0
	}
	return size
}

// reserve waits until the application can use size more bytes of memory.
func (m *room) reserve(ctx context.Context, application string, size int64) (release func(), err error) {
	if size <= 0 {
		return func() {}, nil
	}
	s, leave := m.of(application)
	ctx, cancel := context.WithTimeout(ctx, roomTime)
	defer cancel()
	if s.memory.Acquire(ctx, size) == nil {
		if m.all.Acquire(ctx, size) == nil {
			return func() { m.all.Release(size); s.memory.Release(size); leave() }, nil
		}
		s.memory.Release(size)
	}
	leave()
	return nil, connect.NewError(connect.CodeResourceExhausted, errBusy)
}

func packed(r *http.Request) bool {
	how := r.Header.Get("Content-Encoding")
	return how != "" && how != "identity"
}

// read puts a request on the disk, as far as it does not stay in the spool's memory. It returns how much
// of the share that takes.
func (m *room) read(from io.Reader, s *share, to *spool.File) (size int64, err error) {
	for part, n := make([]byte, small), 0; ; {
		var k int
		k, err = from.Read(part[n:])
		if n += k; err == nil && n < len(part) {
			continue
		}
		if size+int64(n) > m.most {
			return size, invalid("the request is too large; the limit is %d bytes", m.most)
		}
		if !s.disk.TryAcquire(int64(n)) {
			return size, connect.NewError(connect.CodeResourceExhausted, errBusy)
		}
		size += int64(n)
		if err := to.Add(part[:n]); err != nil {
			return size, err
		}
		if errors.Is(err, io.EOF) {
			return size, nil
		}
		if err != nil {
			return size, connect.NewError(connect.CodeCanceled, err)
		}
		if n = 0; !to.OnDisk() { // memory refers to it
			part = make([]byte, small)
		}
	}
}
