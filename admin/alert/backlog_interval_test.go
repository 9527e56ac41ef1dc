package alert

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/admin/api"
)

func TestSteadyLargeBacklogIsRarelyRead(t *testing.T) {
	for name, x := range map[string]struct {
		deferred, growth uint64
		want             int
	}{
		"small":             {deferred: 10, want: 40},
		"large and growing": {deferred: 5000, growth: 1, want: 40},
		"large":             {deferred: 5000, want: 6},
		"huge":              {deferred: 1_000_000, want: 2},
	} {
		synctest.Test(t, func(t *testing.T) {
			reads := 0
			w := &Watcher{o: Options{Backlog: func(context.Context) (*api.Backlog, error) {
				reads++
				return &api.Backlog{}, nil
			}}}
			w.observations.queued.Deferred = x.deferred
			for range 10 * time.Minute / fetchInterval {
				w.fetchBacklog(t.Context())
				w.observations.queued.Deferred += x.growth
				time.Sleep(fetchInterval)
			}
			if reads != x.want {
				t.Errorf("%s: %d reads in ten minutes, want %d", name, reads, x.want)
			}
		})
	}
}
