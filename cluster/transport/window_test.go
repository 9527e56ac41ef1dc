package transport

import (
	"errors"
	"os"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// The send window follows the link's bandwidth. Small slow appends and a follower that is down do not shrink
// it.
func TestSendWindowFollowsBandwidth(t *testing.T) {
	const delay, maxWindow = 50 * time.Millisecond, 2 * appendLimit
	var r sendWindows
	// after returns the window after a full one has been acknowledged over a link with the given rate.
	after := func(rate int) int {
		all := r.size("a", maxWindow)
		r.recordReply("a", all, delay+time.Duration(all)*time.Second/time.Duration(rate), delay+maxRemoteDelay)
		return r.size("a", maxWindow)
	}
	if got := after(1 << 30); got != maxWindow {
		t.Errorf("window on a fast link = %d, want the maximum", got)
	}
	for _, rate := range []int{1 << 20, 300 << 10, 1 << 20} {
		for range 50 {
			after(rate)
		}
		got := r.size("a", maxWindow)
		if in := time.Duration(got) * time.Second / time.Duration(rate); in < maxRemoteDelay/2 || in > maxRemoteDelay*3/2 {
			t.Errorf("at %d bytes/s the window takes %s to send, want about maxRemoteDelay", rate, in)
		}
	}
	if got := r.size("b", maxWindow); got != maxWindow {
		t.Errorf("window of another follower = %d, want the maximum", got)
	}
	for range 100 {
		after(1 << 30)
	}
	if got := r.size("a", maxWindow); got != maxWindow {
		t.Errorf("window after the link has recovered = %d, want the maximum", got)
	}

	r.recordReply("a", 1000, 10*time.Second, delay+maxRemoteDelay)
	r.recordFailure("a", 1000, os.ErrDeadlineExceeded)
	if got := r.size("a", maxWindow); got != maxWindow {
		t.Errorf("window after a slow small append = %d, want the maximum", got)
	}
	r.recordFailure("a", maxWindow, errors.New("refused"))
	if got := r.size("a", maxWindow); got != maxWindow {
		t.Errorf("window after a refused connection = %d, want the maximum", got)
	}
	for range 5 {
		r.recordFailure("a", r.size("a", maxWindow), os.ErrDeadlineExceeded)
	}
	if got := r.size("a", maxWindow); got != minWindow {
		t.Errorf("window after repeated timeouts = %d, want minWindow", got)
	}
}

// A follower whose syncs take almost a second keeps its full window, unless it is in another zone, where a
// slow link may be the cause.
func TestBusyLocalDiskKeepsFullWindow(t *testing.T) {
	withPair(t, func(from, to *Transport) {
		go respondAfter(to, func(int) time.Duration { return 900 * time.Millisecond })
		setLatency(from, 100*time.Microsecond)
		for _, zone := range []string{"", "b"} {
			from.o.Zones = elsewhere{zone: zone}
			for range 3 {
				if err := from.AppendEntries("n2/i", "n2/i", entries(0, 20, 100<<10), &raft.AppendEntriesResponse{}); err != nil {
					t.Fatal(err)
				}
			}
			if got := from.windows.size("n2/i", appendLimit); (got == appendLimit) != (zone == "") {
				t.Errorf("window in zone %q = %d, want appendLimit only in the local zone", zone, got)
			}
		}
	})
}

// elsewhere reports the same zone for every peer.
type elsewhere struct {
	Zones
	zone string
}

func (e elsewhere) Zone(string) string { return e.zone }
