package transport

import (
	"errors"
	"os"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// As many bytes wait for answers as a line carries in time; what is lost, or waits for a slow
// disk once, does not keep it narrow.
func TestRoomFollowsTheLine(t *testing.T) {
	const way, most = 50 * time.Millisecond, 2 * appendLimit
	var r sendWindows
	// after is the room when an answer has come for so many bytes over a line of that rate.
	after := func(rate int) int {
		all := r.size("a", most)
		r.recordReply("a", all, way+time.Duration(all)*time.Second/time.Duration(rate), way+maxRemoteDelay)
		return r.size("a", most)
	}
	if got := after(1 << 30); got != most {
		t.Errorf("on a good line there is room for %d", got)
	}
	for _, rate := range []int{1 << 20, 300 << 10, 1 << 20} {
		for range 50 {
			after(rate)
		}
		got := r.size("a", most)
		if in := time.Duration(got) * time.Second / time.Duration(rate); in < maxRemoteDelay/2 || in > maxRemoteDelay*3/2 {
			t.Errorf("at %d bytes a second what may be sent takes %s", rate, in)
		}
	}
	if got := r.size("b", most); got != most {
		t.Errorf("another follower has room for %d", got)
	}
	for range 100 {
		after(1 << 30)
	}
	if got := r.size("a", most); got != most {
		t.Errorf("the line is good again, and there is room for %d", got)
	}

	r.recordReply("a", 1000, 10*time.Second, way+maxRemoteDelay)
	r.recordFailure("a", 1000, os.ErrDeadlineExceeded)
	if got := r.size("a", most); got != most {
		t.Errorf("the follower stood still over a small entry, and there is room for %d", got)
	}
	r.recordFailure("a", most, errors.New("refused"))
	if got := r.size("a", most); got != most {
		t.Errorf("the follower was down, and there is room for %d", got)
	}
	for range 5 {
		r.recordFailure("a", r.size("a", most), os.ErrDeadlineExceeded)
	}
	if got := r.size("a", most); got != minWindow {
		t.Errorf("nothing arrives in time, and %d bytes are sent again", got)
	}
}

// A follower whose disk takes most of a second for each sync gets as much with each append as ever,
// unless a thin line to another zone may be what takes so long.
func TestABusyDiskGetsLongAppends(t *testing.T) {
	join(t, func(from, to *Transport) {
		go follow(to, func(int) time.Duration { return 900 * time.Millisecond })
		distant(from, 100*time.Microsecond)
		for _, zone := range []string{"", "b"} {
			from.o.Zones = elsewhere{zone: zone}
			for range 3 {
				if err := from.AppendEntries("n2/i", "n2/i", entries(0, 20, 100<<10), &raft.AppendEntriesResponse{}); err != nil {
					t.Fatal(err)
				}
			}
			if got := from.windows.size("n2/i", appendLimit); (got == appendLimit) != (zone == "") {
				t.Errorf("in zone %q there is room for %d", zone, got)
			}
		}
	})
}

// elsewhere has all others in one zone.
type elsewhere struct {
	Zones
	zone string
}

func (e elsewhere) Zone(string) string { return e.zone }
