package filter_test

import (
	"errors"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"quorumta/internal/testenv"
	"quorumta/policy/filter"
	"quorumta/policy/filter/filtertest"
	"quorumta/policy/filter/scanner"
)

// hanging is a fake clamd that finds nothing, or hangs.
type hanging struct {
	hangs, pongs atomic.Bool
	streams      atomic.Int32
}

func (h *hanging) serve(c net.Conn) {
	b := make([]byte, 64<<10)
	n, _ := io.ReadAtLeast(c, b, len("zPING\x00"))
	if strings.HasPrefix(string(b[:n]), "zPING") {
		if h.pongs.Load() {
			_, _ = io.WriteString(c, "PONG\x00")
		}
		return
	}
	h.streams.Add(1)
	if !h.hangs.Load() {
		_, _ = io.WriteString(c, "stream: OK\x00")
	}
	_, _ = io.Copy(io.Discard, c)
}

const message = "Subject: a\r\n\r\nb\r\n"

func TestHangingServerIsSkippedUntilItRecovers(t *testing.T) {
	var h hanging
	h.hangs.Store(true)
	f := scanner.NewClamd(filtertest.Options(t, 100*time.Millisecond, filtertest.Listen(t, h.serve)))
	show := func() error {
		_, err := filtertest.Scan(t, f, filtertest.SampleMail(), strings.NewReader(message))
		return err
	}
	var err error
	for range 20 {
		if err = show(); errors.Is(err, filter.ErrUnavailable) {
			break
		}
	}
	if !errors.Is(err, filter.ErrUnavailable) {
		t.Fatalf("error after 20 scans = %v, want ErrAway", err)
	}
	applies := h.streams.Load()
	for range 100 {
		if err := show(); !errors.Is(err, filter.ErrUnavailable) {
			t.Fatalf("Show() error = %v, want ErrAway", err)
		}
	}
	if now := h.streams.Load(); now != applies {
		t.Errorf("%d more messages reached the hanging server, want 0", now-applies)
	}
	h.hangs.Store(false)
	h.pongs.Store(true)
	for start := time.Now(); show() != nil; time.Sleep(10 * time.Millisecond) {
		if time.Since(start) > time.Minute {
			t.Fatal("the recovered server was not used within a minute")
		}
	}
}

func TestFailoverToNextServer(t *testing.T) {
	var second hanging
	gone := filtertest.Listen(t, func(net.Conn) {})
	for range 3 {
		f := scanner.NewClamd(filtertest.Options(t, time.Minute, testenv.ReserveAddress(t).String(), gone, filtertest.Listen(t, second.serve)))
		if _, err := filtertest.Scan(t, f, filtertest.SampleMail(), strings.NewReader(message)); err != nil {
			t.Error(err)
		}
	}
	if n := second.streams.Load(); n != 3 {
		t.Errorf("the next server has seen %d messages, want 3", n)
	}
}
