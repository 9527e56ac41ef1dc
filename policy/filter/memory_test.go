package filter_test

import (
	"encoding/binary"
	"io"
	"net"
	"runtime"
	"strings"
	"testing"
	"time"

	"quorumta/policy"
	"quorumta/policy/filter"
	"quorumta/policy/filter/filtertest"
	"quorumta/policy/filter/scanner"
)

// Scanning 50 MB with two filters, including their fake servers, allocates only a few MB.
func TestLargeMessagesAreStreamed(t *testing.T) {
	const size = 50_000_000
	seen := make(chan int64, 2)
	viruses := filtertest.Listen(t, func(c net.Conn) {
		head, all := make([]byte, len("zINSTREAM\x00")), int64(0)
		_, err := io.ReadFull(c, head)
		for n := uint32(1); err == nil && n > 0; {
			if _, err = io.ReadFull(c, head[:4]); err == nil {
				n = binary.BigEndian.Uint32(head)
				_, err = io.CopyN(io.Discard, c, int64(n))
				all += int64(n)
			}
		}
		seen <- all
		_, _ = io.WriteString(c, "stream: OK\x00")
	})
	spam := filtertest.Listen(t, func(c net.Conn) {
		n, _ := io.Copy(io.Discard, c)
		seen <- n
		_, _ = io.WriteString(c, "SPAMD/1.1 0 EX_OK\r\nSpam: False ; 1 / 5.0\r\n\r\n\r\n")
	})
	chain := filter.Chain{
		{Name: "viruses", Filter: scanner.NewClamd(filtertest.Options(t, 5*time.Minute, viruses))},
		{Name: "spam", Filter: scanner.NewSpamd(filtertest.Options(t, 5*time.Minute, spam))},
	}
	piece := []byte(strings.Repeat("a line of a text\r\n", 1600))
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	l, err := chain.Begin(t.Context(), filtertest.SampleMail(), &policy.Input{})
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	for sent := 0; sent < size; sent += len(piece) {
		if _, err := l.Write(piece); err != nil {
			t.Fatal(err)
		}
	}
	found, err := l.Finish(t.Context(), nil)
	runtime.ReadMemStats(&after)
	if err != nil || found.ByFilter["spam"].Score != 1 || <-seen < size || <-seen < size {
		t.Fatalf("Finish() = %+v, %v; want score 1, with the whole message sent to both servers", found, err)
	}
	if allocated := after.TotalAlloc - before.TotalAlloc; allocated > 6<<20 {
		t.Errorf("the scans allocated %d bytes, want at most 6 MiB", allocated)
	}
}
