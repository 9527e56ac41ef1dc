package webhook

import (
	"bufio"
	"errors"
	"io"
	"sync"

	"quorumta/delivery/transport"
)

// body is a request body that runs the fencing check before releasing its last block. The HTTP client reads it
// from its own goroutine, possibly after the request has returned.
type body struct {
	mu sync.Mutex
	r  *bufio.Reader
	m  *transport.Message
	// started is set by the first Read, and checked once the fencing check has run. err is the error from that
	// check or from reading the content.
	started, checked bool
	err              error
	ended            bool
}

func newBody(m *transport.Message) *body {
	return &body{r: bufio.NewReaderSize(m.Content, 32<<10), m: m}
}

var errRequestFinished = errors.New("the webhook request has already finished")

// Read implements io.Reader.
func (b *body) Read(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch {
	case b.ended:
		return 0, errRequestFinished
	case b.err != nil:
		return 0, b.err
	}
	b.started = true
	n, err := b.r.Read(p)
	if err == nil {
		_, err = b.r.Peek(1) // detect the last block
	}
	if err != nil && !errors.Is(err, io.EOF) {
		b.err = err
		return 0, err
	}
	if err != nil && !b.checked {
		b.checked = true
		if b.m.BeforeDot != nil {
			b.err = b.m.BeforeDot()
		}
		if b.err != nil {
			return 0, b.err
		}
	}
	if n == 0 {
		return 0, err
	}
	return n, nil
}

// Close implements io.Closer. It does nothing, because the worker owns the content.
func (b *body) Close() error { return nil }

// stopReads makes all further calls to Read fail.
func (b *body) stopReads() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.ended = true
}
