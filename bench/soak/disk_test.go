package soak

import (
	"testing"
	"time"
)

func TestDiskBound(t *testing.T) {
	at := func(minute int) time.Time { return time.Date(2026, 1, 1, 0, minute, 0, 0, time.UTC) }
	const logKeep, shards = 100 * megabyte, 3 // 700 MB, and 1,900 MB while a node is down
	for name, c := range map[string]struct {
		sample ResourceSample
		want   bool
	}{
		"within the bound":           {ResourceSample{At: at(5), Disk: 700 * megabyte}, true},
		"above the bound":            {ResourceSample{At: at(5), Disk: 701 * megabyte}, false},
		"a long queue":               {ResourceSample{At: at(5), Disk: 900 * megabyte, Queued: 100 * megabyte}, true},
		"a node is down":             {ResourceSample{At: at(15), Disk: 1900 * megabyte}, true},
		"too much even then":         {ResourceSample{At: at(15), Disk: 1901 * megabyte}, false},
		"the node has long returned": {ResourceSample{At: at(22), Disk: 701 * megabyte}, false},
	} {
		r := Report{Restarts: []NodeRestart{{At: at(10), ReadyAt: at(20)}}, Samples: ResourceSamples{{At: at(0)}, c.sample, {At: at(30)}}}
		if r.findClosest(logKeep, shards); r.Disk.OK() != c.want {
			t.Errorf("%s: OK() = %v for %+v, want %v", name, r.Disk.OK(), r.Disk, c.want)
		}
	}
	if (DiskReport{Final: 2, FinalLimit: 1}).OK() {
		t.Error("usage that stays above the baseline passes")
	}
}

func TestNoRestartFallsIntoTheLongOutage(t *testing.T) {
	plan := Options{Nodes: 3, Duration: 30 * time.Minute, RestartInterval: 4 * time.Minute, LongOutage: 10 * time.Minute}.outages()
	if len(plan) != 5 || plan[2].duration != 10*time.Minute {
		t.Fatalf("outages() = %+v, want 5 with the long one third", plan)
	}
	for i, next := range plan[1:] {
		if next.at <= plan[i].at+plan[i].duration {
			t.Errorf("%+v overlaps %+v", next, plan[i])
		}
	}
}
