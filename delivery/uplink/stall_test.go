package uplink

import (
	"net/netip"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

const never = time.Hour

// stalling describes a connection whose packets vanish from its first second on.
type stalling struct {
	// oldKernel ignores requests to probe.
	oldKernel bool
	// delayed is set if the connection's last packets have waited in a queue.
	delayed bool
	// answered is the number of the retransmission that is acknowledged, or 0.
	answered int
}

// stallingSocket is a Socket that retransmits like the kernel, with an initial timeout of 300 ms.
type stallingSocket struct {
	stalling
	mu              sync.Mutex
	began, next     time.Time
	pause, interval time.Duration
	timeouts        int
	// abortedAfter is measured from the first timeout.
	abortedAfter time.Duration
}

func (c stalling) open(t *testing.T, p *Path) *stallingSocket {
	first := time.Now().Add(time.Second)
	s := &stallingSocket{stalling: c, began: first, next: first, pause: 300 * time.Millisecond}
	t.Cleanup(p.Watch(s, netip.AddrFrom4([4]byte{192, 0, 2, 1}), 30*time.Second).Close)
	return s
}

func (s *stallingSocket) Sample() (Sample, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for !s.next.After(time.Now()) {
		s.timeouts++
		s.pause *= 2
		if s.interval > 0 && !s.oldKernel {
			s.pause = min(s.pause, s.interval)
		}
		s.next = s.next.Add(s.pause)
	}
	if s.answered > 0 && s.timeouts >= s.answered {
		return Sample{AckedBytes: 3400, Segments: uint32(15 + s.answered), LostSegments: uint32(s.answered)}, true
	}
	sample := Sample{AckedBytes: 2000, Segments: uint32(15 + s.timeouts), LostSegments: uint32(s.timeouts), Timeouts: s.timeouts, Sending: true}
	if s.delayed {
		sample.RTT = 100 * time.Millisecond
	}
	return sample, true
}

func (s *stallingSocket) Probe(interval time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.interval = interval
}

func (s *stallingSocket) Abort() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.abortedAfter = time.Since(s.began)
}

func TestOnlyBlackHolesAreAborted(t *testing.T) {
	const s = time.Second
	fullPath := map[byte]script{1: sending(20, never)}
	fullLink := map[byte]script{2: sending(20, never), 3: sending(20, never)}
	for name, c := range map[string]struct {
		stalling
		// others holds the other connections by host. The stalled one goes to host 1.
		others map[byte]script
		// want is when it is aborted, within a second, or 0. wantOld applies to a kernel that cannot probe.
		want, wantOld time.Duration
	}{
		"alone":                       {stalling{}, nil, 30 * s, 30 * s},
		"alone behind a queue":        {stalling{delayed: true}, nil, 30 * s, 30 * s},
		"others vanish too":           {stalling{}, map[byte]script{1: vanishing, 2: vanishing, 3: vanishing}, 30 * s, 30 * s},
		"another works":               {stalling{}, map[byte]script{1: sending(0, 0)}, 30 * s, 30 * s},
		"another destination is slow": {stalling{}, map[byte]script{2: sending(20, never)}, 30 * s, 30 * s},
		"other destinations are slow": {stalling{}, fullLink, 30 * s, 30 * s},
		"congestion ends early":       {stalling{}, map[byte]script{1: sending(20, 2*s)}, 30 * s, 30 * s},
		"congestion ends late":        {stalling{}, map[byte]script{1: sending(20, 35*s)}, 30 * s, 76 * s},
		"hole in a full path":         {stalling{}, fullPath, 30 * s, 120 * s},
		"hole in an overloaded path":  {stalling{}, map[byte]script{1: sending(60, never)}, 30 * s, 120 * s},
		"hole in a full link":         {stalling{delayed: true}, fullLink, 30 * s, 120 * s},
		"bad luck on a full path":     {stalling{answered: 8}, fullPath, 0, 0},
		"bad luck on a full link":     {stalling{delayed: true, answered: 8}, fullLink, 0, 0},
		"very bad luck":               {stalling{answered: 28}, fullPath, 0, 120 * s},
	} {
		for kernel, want := range map[string]time.Duration{"new": c.want, "old": c.wantOld} {
			t.Run(name+"/"+kernel, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					var link Link
					paths := map[byte]*Path{1: link.NewPath(), 2: link.NewPath(), 3: link.NewPath()}
					c.oldKernel = kernel == "old"
					stalled := c.open(t, paths[1])
					for host, s := range c.others {
						open(t, paths[host], host, s)
					}
					time.Sleep(4 * time.Minute)
					stalled.mu.Lock()
					defer stalled.mu.Unlock()
					if got := stalled.abortedAfter; got < want || got > want+s {
						t.Errorf("aborted after %v, want %v", got, want)
					}
					if stalled.interval != 0 {
						t.Error("the connection is still probing")
					}
				})
			})
		}
	}
}

func TestLossElsewhereDoesNotMakeBlackHoleCongested(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var link Link
		open(t, link.NewPath(), 2, sending(20, never))
		open(t, link.NewPath(), 3, sending(20, never))
		p := link.NewPath()
		stalling{}.open(t, p)
		for range 30 {
			time.Sleep(time.Second)
			if p.IsCongested() {
				t.Fatal("a path that delivers no content counts as congested")
			}
		}
	})
}
