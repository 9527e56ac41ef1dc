package delivery

import (
	"io"
	"log/slog"
	"sync"
	"testing"

	"quorumta/delivery/route"
	"quorumta/queue/intake"
)

// BenchmarkMessage measures a message's whole path through a single node with a smarthost: submit, claim, send
// and record. The allocations include those of the queue, its in-memory log and the test server.
func BenchmarkMessage(b *testing.B) {
	log := slog.New(slog.NewJSONHandler(io.Discard, nil))
	h := openLogged(b, log, func(o *Options) {
		o.Router = table(b, &testNet{}, route.Router{Name: "smarthost", Hosts: [][]string{{"192.0.2.1:25"}}})
	})
	host := h.remote("them.example")
	h.submit(nil, "first@them.example")
	h.waitEmpty()
	const sessions = 20
	b.ReportAllocs()
	b.ResetTimer()
	var all sync.WaitGroup
	for i := range sessions {
		all.Go(func() {
			for range (b.N + i) / sessions {
				h.submit(func(s *intake.Submission) { s.Client.IP = "192.0.2.9" }, "a@them.example")
			}
		})
	}
	all.Wait()
	h.waitEmpty()
	b.StopTimer()
	if n := len(host.got()); n != b.N+1 {
		b.Fatalf("%d messages arrived, want %d", n, b.N+1)
	}
}
