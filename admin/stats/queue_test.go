package stats

import (
	"testing"
	"testing/synctest"
	"time"

	"quorumta/queue/state"
)

// countedScans is a shard's state that counts its scans.
type countedScans struct {
	*state.MemoryRows
	applied uint64
	scans   int
}

func (c *countedScans) AppliedIndex() uint64 { return c.applied }

func (c *countedScans) LastChange(state.Period) uint64 { return c.applied }

func (c *countedScans) Scan(lo, hi []byte, f func(key, value []byte) bool) {
	c.scans++
	c.MemoryRows.Scan(lo, hi, f)
}

func TestUnchangedQueueIsNotScannedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		shard := &countedScans{MemoryRows: &state.MemoryRows{}}
		c := &Collector{o: Options{View: func(_ uint16, f func(state.Reader)) error {
			f(shard)
			return nil
		}}}
		s := sampler{shards: map[uint16]*queueScan{}}
		for want := 1; want <= 2; want++ {
			shard.applied++
			for range 5 {
				s.scanBatch(c, 1)
				time.Sleep(sampleInterval)
			}
			if shard.scans != want {
				t.Errorf("%d scans of %d different states, want one each", shard.scans, want)
			}
		}
	})
}
