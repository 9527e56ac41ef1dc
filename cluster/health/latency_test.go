package health

import (
	"testing"
	"time"
)

// fill replaces all samples with the given latency.
func (l *syncLatency) fill(latency time.Duration) {
	for range syncWindowSize {
		l.record(latency)
	}
}

func TestMuchSlowerDiskIsDetected(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct {
		name  string
		own   time.Duration
		peers []time.Duration
		want  bool
	}{
		{"alike", 30 * ms, []time.Duration{25 * ms, 30 * ms}, false},
		{"slower, and bearable", 15 * ms, []time.Duration{ms, ms}, false},
		{"much slower", 50 * ms, []time.Duration{ms, 8 * ms}, true},
		{"another is as slow", 50 * ms, []time.Duration{ms, 40 * ms}, false},
		{"one of four others is as slow", 50 * ms, []time.Duration{ms, ms, ms, 40 * ms}, true},
		{"nobody to compare with", time.Second, nil, false},
	} {
		var p syncLatency
		p.fill(c.own)
		now := time.Now()
		p.compare(now, c.peers)
		if slower, _ := p.compare(now.Add(slowerAfter-1), c.peers); slower {
			t.Errorf("%s: compare() reports slower before slowerAfter has passed", c.name)
		}
		if slower, changed := p.compare(now.Add(slowerAfter), c.peers); slower != c.want || changed != c.want {
			t.Errorf("%s: compare() = %t, %t, want both %t", c.name, slower, changed, c.want)
		}
	}
}

// Neither too few samples nor a few outliers make a disk count as slow.
func TestMedianIgnoresOutliersAndFewSamples(t *testing.T) {
	var p syncLatency
	for range minSyncSamples - 1 {
		p.record(time.Second)
	}
	if m := p.median(); m != 0 {
		t.Errorf("median() = %v after %d syncs, want 0", m, minSyncSamples-1)
	}
	for range syncWindowSize - 10 {
		p.record(time.Millisecond)
	}
	if m := p.median(); m != time.Millisecond {
		t.Errorf("median() with a few outliers = %v, want 1ms", m)
	}
}

// A disk counts as slower until it has been much faster for a minute.
func TestSlowerDiskRecoversAfterAMinute(t *testing.T) {
	peers := []time.Duration{time.Millisecond, time.Millisecond}
	p := syncLatency{slower: true}
	now := time.Now()
	check := func(latency, after time.Duration) bool {
		p.fill(latency)
		now = now.Add(after)
		slower, _ := p.compare(now, peers)
		return slower
	}
	for _, latency := range []time.Duration{15 * time.Millisecond, time.Millisecond, 15 * time.Millisecond, time.Millisecond} {
		if !check(latency, recoveredAfter) {
			t.Errorf("compare() reports recovery at a latency of %v, want it to remain slower", latency)
		}
	}
	if check(time.Millisecond, recoveredAfter) {
		t.Error("compare() still reports slower after a minute of fast syncs")
	}
}
