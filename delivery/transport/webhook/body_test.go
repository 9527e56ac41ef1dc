package webhook

import (
	"errors"
	"io"
	"strings"
	"testing"
	"testing/iotest"

	"quorumta/delivery/transport"
)

func TestBodyIsIndependentOfReads(t *testing.T) {
	content := strings.Repeat("hello\r\n", 10_000)
	for _, wrap := range []func(io.Reader) io.Reader{iotest.DataErrReader, iotest.OneByteReader, iotest.HalfReader} {
		checks := 0
		m := &transport.Message{Content: wrap(strings.NewReader(content)), BeforeDot: func() error { checks++; return nil }}
		if got, err := io.ReadAll(newBody(m)); string(got) != content || err != nil || checks != 1 {
			t.Errorf("got %d bytes, error %v and %d fencing checks; want %d bytes and one check", len(got), err, checks, len(content))
		}
	}
	m := &transport.Message{Content: iotest.TimeoutReader(strings.NewReader(content))}
	if _, err := io.ReadAll(newBody(m)); !errors.Is(err, iotest.ErrTimeout) {
		t.Errorf("error = %v, want the timeout", err)
	}
}
