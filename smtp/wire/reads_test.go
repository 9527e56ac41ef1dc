package wire

import (
	"io"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/google/go-cmp/cmp"
)

// readerWrappers vary how a reader splits its data and reports its end.
var readerWrappers = map[string]func(io.Reader) io.Reader{
	"data with EOF": iotest.DataErrReader,
	"one byte":      iotest.OneByteReader,
	"half":          iotest.HalfReader,
}

// wrappedConn is a scripted connection whose input is read from r.
type wrappedConn struct {
	*scripted
	r io.Reader
}

func (c wrappedConn) Read(p []byte) (int, error) { return c.r.Read(p) }

// wrappingRecorder is a backend, and its only session, that reads content through wrap.
type wrappingRecorder struct {
	*recording
	wrap func(io.Reader) io.Reader
}

func (w wrappingRecorder) NewSession(*Conn) (Session, error) { return w, nil }
func (w wrappingRecorder) Data(r io.Reader) error            { return w.recording.Data(w.wrap(r)) }

func TestContentIsIndependentOfReads(t *testing.T) {
	serve := func(input io.Reader, wrap func(io.Reader) io.Reader) (contents []string) {
		b := &recorder{}
		NewConn(t.Context(), wrappedConn{&scripted{}, input}, testOptions(wrappingRecorder{&recording{r: b}, wrap})).Serve()
		for _, m := range b.all() {
			contents = append(contents, m.content)
		}
		return contents
	}
	for _, transfer := range []string{"DATA\r\na\r\n..b\r\n.\r\n", "BDAT 3\r\na\r\nBDAT 4 LAST\r\n.b\r\n", "BDAT 5 LAST\r\na\r\n.b"} {
		for consumer, wrap := range readerWrappers {
			for source, wrapSource := range readerWrappers {
				got := serve(wrapSource(strings.NewReader(begin4+transfer)), wrap)
				if want := []string{"a\r\n.b\r\n"}; !cmp.Equal(got, want) {
					t.Errorf("%q, source %s, consumer %s: got %q, want %q", transfer, source, consumer, got, want)
				}
			}
			for n := range len(transfer) {
				if got := serve(iotest.DataErrReader(strings.NewReader(begin4+transfer[:n])), wrap); got != nil {
					t.Errorf("%q, consumer %s: got %q, want no message", transfer[:n], consumer, got)
				}
			}
		}
	}
}
