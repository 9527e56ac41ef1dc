package throughput

import (
	"bufio"
	"context"
	"os"
	"strings"
	"testing"

	"quorumta/bench/harness"
	"quorumta/bench/load"
	"quorumta/bench/sink"
)

func TestReadContent(t *testing.T) {
	for _, text := range []string{".\r\n", "a\r\n.\r\n", "\r\n.\r\n", "a\r\n..\r\n.x\r\n.\r\n", strings.Repeat("x", 99) + "\r\n.\r\n"} {
		for size := 16; size < 120; size += 13 {
			r := bufio.NewReaderSize(strings.NewReader(text+"QUIT\r\n"), size)
			got, err := readContent(r)
			if err != nil || string(got) != text {
				t.Errorf("readContent(%q) with a %d-byte buffer = %q, %v, want the input", text, size, got, err)
			}
			if line, _ := r.ReadString('\n'); line != "QUIT\r\n" {
				t.Errorf("the line after %q is %q, want QUIT", text, line)
			}
		}
	}
}

// Three in-process nodes deliver every message to the next hop.
func TestFloorRelays(t *testing.T) {
	hop, err := NewHop(sink.Mode{})
	if err != nil {
		t.Fatal(err)
	}
	defer hop.Close()
	s, err := BaselineKind(false).New(harness.SubjectEnv{Dir: t.TempDir(), Hop: hop.Address()})
	if err != nil {
		t.Fatal(err)
	}
	f := s.(*baselineRelay)
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, baselineNodes)
	for i := range baselineNodes {
		n := BaselineNode{SMTP: f.smtp[i], Link: f.links[i], Log: f.place.Dir + "/log" + f.smtp[i], Hop: hop.Address()}
		n.Others = append(append(n.Others, f.links[:i]...), f.links[i+1:]...)
		go func() { ended <- n.Run(ctx) }()
		if err := harness.WaitBanner(ctx, n.SMTP); err != nil {
			t.Fatal(err)
		}
	}
	l, err := load.New(load.Options{Targets: f.smtp, Sessions: 9, Count: 300, Size: 50_000})
	if err != nil {
		t.Fatal(err)
	}
	if r := l.Run(ctx); r.Acknowledged != 300 {
		t.Fatalf("%d of 300 were acknowledged: %v", r.Acknowledged, r.Rejections)
	}
	if _, got := hop.Wait(ctx, 0, 300, arrivalStallTimeout, arrivalStallTimeout); got != 300 {
		t.Fatalf("%d of 300 arrived", got)
	}
	var logged int64
	for _, a := range f.smtp {
		if info, err := os.Stat(f.place.Dir + "/log" + a); err == nil {
			logged += info.Size()
		}
	}
	if want := int64(2 * 300 * 50_000); logged < want {
		t.Errorf("the journals have %d bytes, want at least %d for two copies", logged, want)
	}
	cancel()
	for range baselineNodes {
		if err := <-ended; err != nil {
			t.Error(err)
		}
	}
}
