package soak

import (
	"strings"
	"testing"

	"github.com/google/pprof/profile"
)

// exampleReport returns the report of a run that delivered all mail, with the given sample after each batch.
func exampleReport(sample func(batch int64) HeapSample) UptimeReport {
	s := HeapSeries{Node: "n1"}
	for batch := range int64(uptimeBatches) {
		s.Samples = append(s.Samples, sample(batch))
	}
	return UptimeReport{Messages: uptimeBatches * 10_000, Acknowledged: uptimeBatches * 10_000, Nodes: []HeapSeries{s}}
}

func TestGrowthIsToldFromBoundedMemory(t *testing.T) {
	for name, c := range map[string]struct {
		sample func(batch int64) HeapSample
		want   string
	}{
		"a cache fills":           {func(b int64) HeapSample { return HeapSample{LiveBytes: min(b, 4) * 30e6} }, ""},
		"Pebble's cache fills":    {func(b int64) HeapSample { return HeapSample{CacheBytes: b * 10e6} }, ""},
		"a buffer is reused":      {func(b int64) HeapSample { return HeapSample{LiveBytes: b % 3 * 30e6} }, ""},
		"a leak":                  {func(b int64) HeapSample { return HeapSample{LiveBytes: 200e6 + b*4e6} }, "400 bytes per message"},
		"a leak beside a buffer":  {func(b int64) HeapSample { return HeapSample{LiveBytes: b%3*30e6 + b*4e6} }, "live memory"},
		"a leak that starts late": {func(b int64) HeapSample { return HeapSample{LiveBytes: max(b, 6) * 5e6} }, "live memory"},
		"a leak outside of Go":    {func(b int64) HeapSample { return HeapSample{PeakResidentBytes: b * 100e6} }, "1 GB machine"},
	} {
		err := exampleReport(c.sample).Check()
		if (err == nil) != (c.want == "") || (err != nil && !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%s: Check() = %v, want %q", name, err, c.want)
		}
	}
}

func TestEveryMessageMustBeRelayed(t *testing.T) {
	for name, spoil := range map[string]func(*UptimeReport){
		"rejected":        func(r *UptimeReport) { r.Acknowledged-- },
		"retried":         func(r *UptimeReport) { r.Refused++ },
		"lost":            func(r *UptimeReport) { r.Verdict.Lost++ },
		"replicas differ": func(r *UptimeReport) { r.Differences++ },
	} {
		r := exampleReport(func(int64) HeapSample { return HeapSample{} })
		spoil(&r)
		if r.Check() == nil {
			t.Errorf("%s: the report passes", name)
		}
	}
}

func TestOnlyKnownCachesAreSetAside(t *testing.T) {
	heap := &profile.Profile{SampleType: []*profile.ValueType{{Type: "alloc_space"}, {Type: "inuse_space"}}}
	for function, size := range map[string]int64{
		"github.com/cockroachdb/pebble/v2/internal/manual.New":  1,
		"github.com/cockroachdb/pebble/v2/internal/cache.Alloc": 2,
		"github.com/cockroachdb/pebble/v2.(*DB).NewSnapshot":    10,
		"context.WithCancel": 20,
	} {
		location := &profile.Location{Line: []profile.Line{{Function: &profile.Function{Name: function}}}}
		heap.Sample = append(heap.Sample, &profile.Sample{Location: []*profile.Location{location}, Value: []int64{1000, size}})
	}
	if got, err := sumHeap(heap); err != nil || got != (HeapSample{LiveBytes: 30, CacheBytes: 3}) {
		t.Errorf("sumHeap = %#v, %v, want 30 live bytes and 3 of caches", got, err)
	}
}
