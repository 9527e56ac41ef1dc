package transport

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// inZone reports the same zone for every peer.
type inZone struct {
	Zones
	name string
}

func (z inZone) Zone(string) string { return z.name }

// A follower gets a pause only if it is neither needed for the quorum nor behind.
func TestUnneededFollowerGetsBatchedEntries(t *testing.T) {
	for name, x := range map[string]struct {
		entries, bytes int
		committed      uint64
		refused        bool
		want           time.Duration
	}{
		"not needed":    {entries: 2, committed: 12, want: batchPause},
		"needed":        {entries: 2, committed: 11},
		"no entries":    {committed: 12},
		"many entries":  {entries: batchEntries, committed: 100},
		"large entries": {entries: 2, bytes: batchBytes / 2, committed: 100},
		"refused":       {entries: 2, committed: 12, refused: true},
	} {
		withPair(t, func(from, to *Transport) {
			from.o.CommitIndex = func() uint64 { return x.committed }
			args := probe(5)
			args.PrevLogEntry = 10
			for i := range x.entries {
				args.Entries = append(args.Entries, &raft.Log{Index: 11 + uint64(i), Term: 5, Data: make([]byte, x.bytes)})
			}
			responded := make(chan time.Time, 1)
			go func() {
				rpc := <-to.Consumer()
				rpc.Respond(&raft.AppendEntriesResponse{Term: 5, Success: !x.refused}, nil)
				responded <- time.Now()
			}()
			if err := from.AppendEntries("n2/i", "n2/i", args, &raft.AppendEntriesResponse{}); err != nil {
				t.Fatal(err)
			}
			if got := time.Since(<-responded).Truncate(batchPause); got != x.want {
				t.Errorf("%s: paused for %v, want %v", name, got, x.want)
			}
			from.o.Zones = inZone{name: "far"}
			start := time.Now()
			if from.pauseIfNotNeeded("n2/i", args, x.bytes); time.Since(start) != 0 {
				t.Errorf("%s: paused for a follower in another zone, want no pause", name)
			}
			from.o.Zones = nil
		})
	}
}
