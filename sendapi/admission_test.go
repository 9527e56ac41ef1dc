package sendapi

import (
	"errors"
	"io"
	"strings"
	"testing"
	"testing/iotest"
)

func TestSpooledBodyIsIndependentOfReads(t *testing.T) {
	a := newAdmission(t.TempDir(), 3*smallRequestBytes)
	spool := func(from io.Reader) (string, error) {
		s, cleanup := a.acquireQuota("shop")
		defer cleanup()
		to := a.spool.Create()
		defer to.Close()
		if _, err := a.spoolBody(from, s, to); err != nil {
			return "", err
		}
		body, err := io.ReadAll(to.Reader())
		return string(body), err
	}
	for _, size := range []int{1, smallRequestBytes, 2*smallRequestBytes + 1} {
		body := strings.Repeat("abc", size)[:size]
		for _, wrap := range []func(io.Reader) io.Reader{iotest.DataErrReader, iotest.OneByteReader, iotest.HalfReader} {
			if got, err := spool(wrap(strings.NewReader(body))); got != body || err != nil {
				t.Errorf("got %d bytes and %v, want the %d bytes of the body", len(got), err, size)
			}
		}
		if _, err := spool(iotest.TimeoutReader(strings.NewReader(body))); !errors.Is(err, iotest.ErrTimeout) {
			t.Errorf("%d bytes: error = %v, want the timeout", size, err)
		}
	}
}
