package wire

import (
	"io"
	"syscall"
	"testing"
)

// ending returns data together with an error, as a *tls.Conn does when all or part of an alert follows the
// data.
type ending struct {
	text string
	err  error
}

func (e ending) Read(p []byte) (int, error) { return copy(p, e.text), e.err }

func TestDataReadWithAnErrorIsKept(t *testing.T) {
	for _, c := range []struct {
		ending
		ready  bool
		failed error
	}{
		{ending{"QUIT\r\n", io.EOF}, true, nil},
		{ending{"QUIT\r\n", syscall.EAGAIN}, true, nil},
		{ending{"", syscall.EAGAIN}, false, nil},
		{ending{"", io.EOF}, true, io.EOF},
	} {
		r := reader{src: c.ending, socket: &socket{}, pools: new(buffers), smallSize: smallBuffer}
		if ready := r.tryRead(0); ready != c.ready || string(r.buffered()) != c.text || r.failed != c.failed {
			t.Errorf("%+v: tryRead() = %v with buffer %q and error %v, want %v, %q, %v", c.ending, ready, r.buffered(), r.failed, c.ready, c.text, c.failed)
		}
	}
}
