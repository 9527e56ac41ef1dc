package activequeue

import (
	"testing"
	"testing/synctest"
	"time"
)

// A merged or removed message is never admitted again, so no sweep ends its parking.
func TestMessageThatLeavesTheQueueDoesNotStayParked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLanes(100)
		suspended := l.site("suspended")
		l.Park(Key{l.o, "merged"}, nil, time.Now().Add(time.Second))
		l.Park(Key{l.o, "removed"}, &Parking{Site: suspended}, time.Time{})
		time.Sleep(time.Hour)

		waiting := Key{l.o, "waiting"}
		l.Park(waiting, &Parking{Site: suspended}, time.Time{})
		time.Sleep(parkTime + 5*time.Minute) // the longest pause between two sweeps
		l.TakeDueForRouting()
		if len(l.parked) != 1 || l.ParkingOf(waiting).Site != suspended {
			t.Errorf("parked messages: %v, want only the one that awaits the next sweep", l.parked)
		}
	})
}
