package wire

import (
	"io"
	"syscall"
	"testing"
)

// finalReadConn returns data together with an error, as a *tls.Conn does when all or part of an alert follows the
// data.
type finalReadConn struct {
	text string
	err  error
}

func (e finalReadConn) Read(p []byte) (int, error) { return copy(p, e.text), e.err }

func TestDataReadWithAnErrorIsKept(t *testing.T) {
	for _, c := range []struct {
		finalReadConn
		ready  bool
		failed error
	}{
		{finalReadConn{"QUIT\r\n", io.EOF}, true, nil},
		{finalReadConn{"QUIT\r\n", syscall.EAGAIN}, true, nil},
		{finalReadConn{"", syscall.EAGAIN}, false, nil},
		{finalReadConn{"", io.EOF}, true, io.EOF},
	} {
		r := reader{src: c.finalReadConn, socket: &socket{}, pools: new(buffers), smallSize: smallBufferBytes}
		if ready := r.tryRead(0); ready != c.ready || string(r.buffered()) != c.text || r.readErr != c.failed {
			t.Errorf("%+v: tryRead() = %v with buffer %q and error %v, want %v, %q, %v",
				c.finalReadConn, ready, r.buffered(), r.readErr, c.ready, c.text, c.failed)
		}
	}
}
