package window

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/delivery/site"
)

// Unlike TakeStuck, Impatient ignores broken transactions and recent deliveries.
func TestImpatientDependsOnlyOnFailing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLanes(100_000)
		l.limits.Patience = 15 * time.Minute
		for i := range 8 {
			l.put(fmt.Sprint(i), "x")
		}
		s := l.site("x")
		time.Sleep(16 * time.Minute)
		s.SetBroken(true)
		if got := l.Impatient(1); len(got) != 0 {
			t.Errorf("Impatient(1) returned %d jobs of a destination that is not failing, want 0", len(got))
		}
		s.RecordSuccess()
		s.RecordConnectionFailure(site.Failure{Host: "x"})
		if got := l.Impatient(6); len(got) != 6 || l.Load().Waiting != 2 {
			t.Errorf("Impatient(6) returned %d jobs with load %+v, want 6 and 2 waiting", len(got), l.Load())
		}
	})
}
