package node

import (
	"context"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/config"
)

// wantStartOrder lists the components as they start, with what the node waits for in between.
var wantStartOrder = []string{
	"log", "encryption keys", "cluster", "queue", "(step)", "readiness", "dependencies", "stats", "refusals", "discards", "audit", "counters",
	"credentials", "catch-up", "delivery", "fallback queue", "next hop check", "tls policies", "tables", "edits", "inherited", "acme", "oauth", "configuration",
	"joins", "retention", "accounts", "drift", "domain check", "certificates", "admin", "(listening)", "mailq", "(listening)", "set aside", "recovery",
	"floating address", "view", "(listening)", "notifications", "smtp", "api", "metrics", "(step)", "watchdog",
}

// wantStopOrder lists the components as they stop. Each has returned before the next is told to stop.
var wantStopOrder = []string{
	"next hop check", "notifications", "api", "smtp", "delivery", "credentials", "fallback queue", "catch-up", "tls policies", "edits", "tables", "certificates",
	"domain check", "drift", "accounts", "retention", "joins", "configuration", "acme", "oauth", "inherited", "recovery", "set aside", "audit", "refusals",
	"discards", "stats", "dependencies", "readiness", "queue", "counters", "cluster", "encryption keys", "view", "floating address", "mailq",
	"admin", "(resolver)", "metrics", "log", "watchdog",
}

// The node's own table runs with functions that only record their calls.
func TestComponentOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		var started, stopped []string
		// The delay lets a step that is not awaited fall behind the next one.
		record := func(list *[]string, step string, delay time.Duration) {
			time.Sleep(delay)
			mu.Lock()
			defer mu.Unlock()
			*list = append(*list, step)
		}
		specs := (&node{startConfig: new(config.File)}).listComponents(nil, nil)
		for i, s := range specs {
			position := time.Duration(i) * time.Millisecond // orders the goroutines that start at the same time
			serve := func(ctx context.Context, listening func()) error {
				record(&started, s.name, position)
				if listening != nil {
					record(&started, "(listening)", time.Second)
					listening()
				}
				<-ctx.Done()
				record(&stopped, s.name, position)
				return nil
			}
			if (s.run == nil) == (s.serve == nil) {
				t.Errorf("%s must have either run or serve", s.name)
			}
			specs[i].run = func(ctx context.Context) error { return serve(ctx, nil) }
			if s.serve != nil {
				specs[i].serve = serve
			}
			if s.beforeStart != nil {
				specs[i].beforeStart = func(context.Context) { record(&started, "(step)", time.Second) }
			}
		}
		running := startComponents(t.Context(), nil, specs)
		running.stopAll(func() { record(&stopped, "(resolver)", 0) })
		if !slices.Equal(started, wantStartOrder) {
			t.Errorf("start order:\n%q, want\n%q", started, wantStartOrder)
		}
		if !slices.Equal(stopped, wantStopOrder) {
			t.Errorf("stop order:\n%q, want\n%q", stopped, wantStopOrder)
		}
	})
}
