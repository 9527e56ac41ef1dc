package throughput

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"time"

	"quorumta/bench/sink"
)

// Workload is one workload: a point in the grid of benchmark parameters.
type Workload struct {
	// Size is the message size in bytes, Sessions the number of concurrent connections, and PerConnection the
	// messages per connection.
	Size          int `json:"size"`
	Sessions      int `json:"sessions"`
	PerConnection int `json:"per_connection"`
	// Rate is the total messages per second, regardless of the relay's speed; 0 means as fast as possible.
	Rate float64 `json:"rate,omitempty"`
	// Share is Rate as a fraction of a reference subject's relay rate, or 0 if it was not derived that way.
	Share float64 `json:"share,omitempty"`
	// DeferredPercent is the share of the final dots that the next hop answers with a temporary system error.
	DeferredPercent int `json:"deferred_percent,omitempty"`
	// Variant labels any other difference from the other workloads of the run.
	Variant string `json:"with,omitempty"`
}

// String returns the workload's label in tables.
func (c Workload) String() string {
	s := fmt.Sprintf("%s × %d", FormatSize(int64(c.Size)), c.Sessions)
	if c.PerConnection == 1 {
		s += " new"
	}
	if c.Rate > 0 {
		s += fmt.Sprintf(" at %.0f/s", c.Rate)
	}
	if c.DeferredPercent > 0 {
		s += fmt.Sprintf(", %d%% deferred", c.DeferredPercent)
	}
	if c.Variant != "" {
		s += ", " + c.Variant
	}
	return s
}

// awaited returns how many of the accepted messages must arrive before the clock stops. A relay may leave deferred mail
// to a retry schedule that outlasts the run, so twice the deferred share is not awaited.
func (c Workload) awaited(accepted int64) int64 {
	return accepted - accepted*int64(2*c.DeferredPercent)/100
}

// FormatSize formats a byte count in decimal units, such as "10 KB" for 10,000.
func FormatSize(n int64) string {
	switch {
	case n >= 1_000_000 && n%100_000 == 0:
		return fmt.Sprintf("%g MB", float64(n)/1e6)
	case n >= 1000 && n%100 == 0:
		return fmt.Sprintf("%g KB", float64(n)/1e3)
	}
	return fmt.Sprintf("%d B", n)
}

// Options configures the run of one workload. Zero values have defaults only where noted.
type Options struct {
	// Duration is how long clients send; 0 means 10 s. WarmUp is the unmeasured warm-up before that; 0 means none.
	Duration, WarmUp time.Duration
	// Drain is how long delivery may take afterward; 0 means 30 s.
	Drain time.Duration
	// HopRefuses makes the next hop refuse connections, so that only acceptance is measured.
	HopRefuses bool
	// Count, if not 0, limits the number of messages.
	Count int64
	// Sign signs the messages; see load.Options.
	Sign func(from, body string) (fields string, err error)
	// Hop configures the next hop, except for its mode. The default address is on loopback.
	Hop sink.Options
	// Dial opens the clients' connections; nil means plain TCP.
	Dial func(ctx context.Context, address string) (net.Conn, error)
}

func (o Options) withDefaults() Options {
	o.Duration = cmp.Or(o.Duration, 10*time.Second)
	o.Drain = cmp.Or(o.Drain, 30*time.Second)
	return o
}
