package uplink

import (
	"math/bits"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"
)

// script returns a connection's state at a time after its start.
type script func(age time.Duration) Sample

// scriptedSocket is a Socket that follows a script.
type scriptedSocket struct {
	script script
	began  time.Time
}

func (s *scriptedSocket) Sample() (Sample, bool) { return s.script(time.Since(s.began)), true }
func (s *scriptedSocket) Probe(time.Duration)    {}
func (s *scriptedSocket) Abort()                 {}

// open starts a connection to 192.0.2.host, which lasts until the end of the test.
func open(t *testing.T, p *Path, host byte, s script) {
	socket := &scriptedSocket{script: s, began: time.Now()}
	t.Cleanup(p.Watch(socket, netip.AddrFrom4([4]byte{192, 0, 2, host}), 30*time.Second).Close)
}

// vanishing loses everything after its commands, and doubles its retransmission timeout from 200 ms.
func vanishing(age time.Duration) Sample {
	timeouts := bits.Len(uint(age/(200*time.Millisecond))+1) - 1
	return Sample{AckedBytes: 2000, Segments: uint32(15 + timeouts), LostSegments: uint32(timeouts), Timeouts: timeouts, Sending: true}
}

// sending sends 100 segments a second, and loses a percentage of them until a time.
func sending(percent int, until time.Duration) script {
	return func(age time.Duration) Sample {
		const interval = 10 * time.Millisecond
		segments := int(age / interval)
		lost := int(min(age, until)/interval) * percent / 100
		return Sample{AckedBytes: uint64(segments-lost) * 1400, Segments: uint32(segments), LostSegments: uint32(lost), Sending: true}
	}
}

func TestBlackHoleIsNoFullPath(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := new(Link).NewPath()
		for range 20 {
			open(t, p, 1, vanishing)
			time.Sleep(time.Second)
			if p.IsFull() || p.IsCongested() {
				t.Fatal("a path that delivers no content counts as congested")
			}
		}
	})
}

func TestRandomLossIsNoFullPath(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := new(Link).NewPath()
		for range 20 {
			open(t, p, 1, sending(2, time.Hour))
		}
		time.Sleep(10 * time.Second)
		if p.IsFull() {
			t.Error("a path that loses 2% of its packets counts as full")
		}
	})
}

func TestSlowDestinationsDoNotBlockOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var link Link
		for host := range byte(8) {
			open(t, link.NewPath(), host, sending(20, time.Hour))
		}
		time.Sleep(5 * time.Second)
		other := link.NewPath()
		if small, large := other.CanAfford(10<<10), other.CanAfford(20<<20); !small || large {
			t.Errorf("on a link that seems full, a small message may start: %t, and a large one: %t", small, large)
		}
		open(t, other, 100, func(age time.Duration) Sample { return sending(0, 0)(20 * age) })
		time.Sleep(5 * time.Second)
		if !link.NewPath().CanAfford(20 << 20) {
			t.Error("a large message must wait, although most bytes pass freely")
		}
	})
}

func TestFailedConnectionsCostNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var link Link
		for i := range 100 {
			p := link.NewPath()
			if !p.CanAfford(1 << 20) {
				t.Fatalf("no credit is left after %d failed connections", i)
			}
			p.Charge(1 << 20)
			p.Refund()
		}
	})
}
