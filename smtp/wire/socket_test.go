package wire

import (
	"io"
	"syscall"
	"testing"
)

// ending gives text together with an error, as a *tls.Conn does that has seen an
// alert behind it, or the beginning of one.
type ending struct {
	text string
	err  error
}

func (e ending) Read(p []byte) (int, error) { return copy(p, e.text), e.err }

// What comes together with an end, or before there is nothing more, is not lost.
func TestInputBeforeAnAlert(t *testing.T) {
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
			t.Errorf("%+v: ready %v, %q, %v", c.ending, ready, r.buffered(), r.failed)
		}
	}
}
