package activequeue

import (
	"fmt"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/delivery/route"
	"quorumta/delivery/site"
	"quorumta/mail"
)

func TestWorkersForLargeMailArePacedAndThenStartTogether(t *testing.T) {
	for sizeBytes, want := range map[int64][2]int{10e3: {20, 0}, 1e6: {5, 5}} {
		synctest.Test(t, func(t *testing.T) {
			w := New(Limits{Jobs: 1000, Connections: 500, MemoryPressure: func() bool { return false }}, time.Now)
			w.AddLeadership(Leadership{})
			s := site.New(site.Options{InitialConcurrency: 20}).Site(route.Target{
				Key: "mx", Hosts: []route.Host{{Name: "mx", Addr: netip.MustParseAddr("192.0.2.1")}},
			}, site.Origin{})
			var got [2]int
			for i := range 30 {
				key := Key{ID: mail.MessageID(fmt.Sprint(i))}
				w.Admit(key)
				if w.Add(&Job{Key: key, SizeBytes: sizeBytes}, s) {
					got[0]++
				}
			}
			time.Sleep(time.Second)
			got[1] = len(w.AcquireWorkers())
			if got != want {
				t.Errorf("messages of %d bytes: %v workers start at once and after a second, want %v", sizeBytes, got, want)
			}
		})
	}
}
