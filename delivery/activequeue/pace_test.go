package activequeue

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestPacedMessageIsRoutedOnceAfterItsPause(t *testing.T) {
	for name, end := range map[string]func(lanes){
		"the pause ends":      func(lanes) { time.Sleep(time.Second) },
		"an operator retries": func(l lanes) { l.Unpark() },
		"an operator retries each": func(l lanes) {
			l.UnparkOne(Key{l.o, "wanted"})
			l.UnparkOne(Key{l.o, "unwanted"})
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			l := newLanes(100)
			wanted, unwanted := Key{l.o, "wanted"}, Key{l.o, "unwanted"}
			l.Pace(wanted, time.Second)
			l.Pace(unwanted, time.Second)
			if _, again := l.Readmit(wanted); again || l.Admit(wanted) || len(l.TakeDueForRouting()) > 0 {
				t.Errorf("%s: the message was admitted during its pause", name)
			}
			end(l)
			if got := l.TakeDueForRouting(); !slices.Equal(got, []Key{wanted}) || !l.Admit(wanted) || len(l.paced) > 0 {
				t.Errorf("%s: TakeDueForRouting() = %v with %d pauses left, want only the refused message and none", name, got, len(l.paced))
			}
		})
	}
}

// The jobs of a mailing end in any order, and their retries cause one routing.
func TestManyJobsOfOneMessage(t *testing.T) {
	const n = 3 * maxUnindexedJobs
	l := newLanes(100 * n)
	k := Key{l.o, "mailing"}
	l.Admit(k)
	jobs := make([]*Job, n)
	for i := range jobs {
		jobs[i] = &Job{Key: k, Recipients: []uint32{uint32(i)}}
		l.Add(jobs[i], l.site("hop"))
	}
	l.MarkRouted(k)
	for i := range n {
		j := jobs[i*7%n]
		l.Done(j, time.Now())
		l.Done(j, time.Time{})
		if left, _ := l.Locate(k); len(left) != n-i-1 || slices.Contains(left, j) {
			t.Fatalf("%d jobs are left after %d have ended, want the other %d", len(left), i+1, n-i-1)
		}
	}
	if got := l.TakeDueForRouting(); !slices.Equal(got, []Key{k}) {
		t.Errorf("TakeDueForRouting() returned %d messages, want the mailing once", len(got))
	}
}
