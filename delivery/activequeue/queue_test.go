package activequeue

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/delivery/limit"
	"quorumta/delivery/route"
	"quorumta/delivery/site"
	"quorumta/mail"
	"quorumta/queue/permits"
)

func TestFairQueueAlternatesSenders(t *testing.T) {
	var f fairQueue
	for i := range 1000 {
		f.push(&Job{Sender: "mailing", ID: mail.MessageID(fmt.Sprint("m", i))})
	}
	f.push(&Job{Sender: "one", ID: "o"})
	first := []mail.MessageID{f.pop().ID, f.pop().ID, f.pop().ID}
	if !slices.Equal(first, []mail.MessageID{"m0", "o", "m1"}) {
		t.Errorf("first jobs = %v, want m0, o, m1", first)
	}
	f.pushFront(&Job{Sender: "mailing", ID: "again"})
	if j := f.pop(); j.ID != "again" {
		t.Errorf("pop() after pushFront = %v, want again", j.ID)
	}
	f.filter(func(j *Job) bool { return j.ID != "m2" })
	if f.len() != 997 || f.pop().ID != "m3" {
		t.Errorf("got %d jobs after filter and pop, want 996 and m3 popped", f.len())
	}
	for f.pop() != nil {
	}
	if f.len() != 0 || f.families.memberCount() != 0 {
		t.Errorf("queue after draining = %+v, want it empty", f)
	}
}

func TestTakeOlderThanHonorsTimeAndLimit(t *testing.T) {
	var f priorityQueue
	start := time.Now()
	for i := range 10 {
		f.push(&Job{Sender: fmt.Sprint(i % 3), waitingSince: start.Add(time.Duration(i) * time.Second)})
	}
	if old := f.takeOlderThan(start.Add(5*time.Second), 3); len(old) != 3 || f.len() != 7 {
		t.Errorf("took %d and left %d, want 3 and 7", len(old), f.len())
	}
	if old := f.takeOlderThan(start.Add(5*time.Second), 9); len(old) != 2 || f.len() != 5 {
		t.Errorf("took %d and left %d, want 2 and 5", len(old), f.len())
	}
}

// queues is a Queue with destinations that are never connected to.
type lanes struct {
	*Queue
	o     Leadership
	sites *site.Set
}

func newLanes(jobs int) lanes {
	l := lanes{
		Queue: New(Limits{Jobs: jobs, Connections: 500, MemoryPressure: func() bool { return false }}, time.Now),
		o:     Leadership{1, 1},
		sites: site.New(site.Options{}),
	}
	l.AddLeadership(l.o)
	return l
}

func (l lanes) site(name string) *site.Site {
	return l.sites.Site(route.Target{Key: name, Hosts: []route.Host{{Name: name, Addr: netip.MustParseAddr("192.0.2.1")}}}, site.Origin{})
}

// put admits a message with one job.
func (l lanes) put(id, dest string) (j *Job, start bool) {
	k := Key{l.o, mail.MessageID(id)}
	if !l.Admit(k) {
		return nil, false
	}
	defer l.MarkRouted(k)
	j = &Job{Key: k, Recipients: []uint32{0}}
	return j, l.Add(j, l.site(dest))
}

func TestOneSiteCannotFillActiveQueue(t *testing.T) {
	l := newLanes(400)
	started := 0
	for i := range 1000 {
		if _, start := l.put(fmt.Sprint("a", i), "dead"); start {
			started++
		}
	}
	if got := l.Load(); started != 5 || got.Jobs != 100+0 && got.Jobs != 105 {
		t.Errorf("started %d workers with load %+v, want 5 workers and 100 or 105 jobs", started, got)
	}
	if j, start := l.put("b", "alive"); j == nil || !start {
		t.Error("a full destination blocks another one")
	}
	if j, _ := l.put("b", "alive"); j != nil {
		t.Error("a known message is admitted twice")
	}
	if requests, _ := l.Sweeps(); requests != 0 {
		t.Error("a sweep was requested while the lane is full")
	}
	_, next := l.Sweeps()
	lane := l.destQueues["dead"]
	for lane.queue.len() > 0 {
		l.Done(l.Next(lane, 0, func() bool { return false }), time.Time{})
	}
	if requests, _ := l.Sweeps(); requests != 1 {
		t.Errorf("got %d sweep requests after the lane drained, want 1", requests)
	}
	select {
	case <-next:
	default:
		t.Error("the Sweeps channel was not closed when the lane drained")
	}
}

func TestMemoryPressureStartsFewerWorkers(t *testing.T) {
	l := newLanes(100_000)
	l.limits.Connections, l.limits.MemoryPressure = 16, func() bool { return true }
	started := 0
	for i := range 20 {
		if _, start := l.put(fmt.Sprint(i), fmt.Sprint("site", i)); start {
			started++
		}
	}
	if started != 2 || l.Load().Waiting != 20 {
		t.Errorf("started %d workers with load %+v, want 2 and 20 waiting", started, l.Load())
	}
	l.limits.MemoryPressure = func() bool { return false }
	if n := len(l.AcquireWorkers()); n != 11 {
		t.Errorf("started %d more workers after the pressure ended, want 11", n)
	}
}

func TestIdleWorkerGetsNextJob(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLanes(100_000)
		j, _ := l.put("1", "x")
		if l.Next(j.Queue, 0, func() bool { return false }) != j {
			t.Fatal("Next() did not return the queued job")
		}
		got := make(chan *Job, 1)
		go func() { got <- l.Next(j.Queue, time.Second, func() bool { return false }) }()
		synctest.Wait()
		second, start := l.put("2", "x")
		if start || <-got != second {
			t.Error("the new job did not go to the idle worker")
		}
		startTime := time.Now()
		if l.Next(j.Queue, time.Second, func() bool { return false }) != nil || time.Since(startTime) != time.Second {
			t.Error("Next() did not return nil after exactly its timeout")
		}
		go func() { got <- l.Next(j.Queue, time.Hour, func() bool { return false }) }()
		synctest.Wait()
		l.Close()
		if <-got != nil {
			t.Error("Next() returned a job after Close, want nil")
		}
	})
}

// A later term can admit the same message again.
func TestLeaveDropsJobsOfEndedTerm(t *testing.T) {
	l := newLanes(100_000)
	j, _ := l.put("1", "x")
	l.put("2", "x")
	if l.Next(j.Queue, 0, func() bool { return false }) == nil {
		t.Fatal("Next() = nil, want a job")
	}
	old := l.o
	l.RemoveLeadership(old)
	if got := l.Load(); got.Jobs != 0 || got.Waiting != 0 {
		t.Errorf("Load() after RemoveLeadership = %+v, want no jobs", got)
	}
	l.Requeue(j)
	l.Done(j, time.Now())
	if got := l.Load(); got.Waiting != 0 || len(l.reminders) != 0 {
		t.Errorf("a job of an ended term was queued again: %+v", got)
	}
	l.o = Leadership{1, 2}
	l.AddLeadership(l.o)
	if again, _ := l.put("1", "x"); again == nil {
		t.Error("the next term cannot admit the message")
	}
}

func TestAlarmReadmitsDueRecipientsWhileOthersWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLanes(100_000)
		k := Key{l.o, "1"}
		l.Admit(k)
		a := &Job{Key: k, Recipients: []uint32{0}}
		b := &Job{Key: k, Recipients: []uint32{1, 2}}
		l.Add(a, l.site("x"))
		l.Add(b, l.site("y"))
		l.MarkRouted(k)
		l.Done(a, time.Now().Add(time.Minute))
		if len(l.TakeDueForRouting()) != 0 {
			t.Error("TakeDueForRouting() returned the message before it was due")
		}
		time.Sleep(time.Minute)
		if got := l.TakeDueForRouting(); !slices.Equal(got, []Key{k}) {
			t.Errorf("TakeDueForRouting() = %v, want the message", got)
		}
		busy, ok := l.Readmit(k)
		if !ok || !slices.Equal(busy, []uint32{1, 2}) {
			t.Errorf("Readmit() = %v, %v, want recipients 1 and 2 busy", busy, ok)
		}
		if _, ok := l.Readmit(k); ok {
			t.Error("Readmit() succeeded while the message is being routed")
		}
		l.MarkRouted(k)
		l.Done(b, time.Time{})
		if len(l.entries) != 0 || len(l.reminders) != 0 {
			t.Error("entries or alarms remain after the last job")
		}
	})
}

func TestImpatientReturnsOnlyJobsOfFailingSites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLanes(100_000)
		for i := range 8 {
			l.put(fmt.Sprint(i), "x")
		}
		s := l.site("x")
		time.Sleep(16 * time.Minute)
		if len(l.TakeStuck(100, 15*time.Minute)) != 0 {
			t.Error("TakeStuck() returned jobs of a destination that is only slow")
		}
		s.RecordConnectionFailure(site.Failure{Host: "x"})
		if got := l.TakeStuck(6, 15*time.Minute); len(got) != 6 || l.Load().Waiting != 2 {
			t.Errorf("TakeStuck(6) returned %d jobs with load %+v, want 6 and 2 waiting", len(got), l.Load())
		}
	})
}

// Other jobs in the queue stay.
func TestOverdueMailingLeavesLaneQuickly(t *testing.T) {
	l := newLanes(100_000)
	s := l.site("slow")
	const many = 20_000
	for i := range many + 1 {
		k := Key{l.o, mail.MessageID(fmt.Sprint("m", i))}
		l.Admit(k)
		j := &Job{Key: k, Recipients: []uint32{0}, Sender: fmt.Sprint(i)}
		if i < many {
			j.Deadline = time.Now().Add(-time.Second)
		}
		l.Add(j, s)
		l.MarkRouted(k)
	}
	startTime := time.Now()
	if keys, load := l.TakeDueForRouting(), l.Load(); len(keys) != many || load.Jobs != 1 || load.Waiting != 1 {
		t.Errorf("TakeDueForRouting() returned %d keys with load %+v, want the whole mailing and 1 job left", len(keys), load)
	}
	if elapsed := time.Since(startTime); elapsed > 10*time.Second { // normally takes hundredths of a second
		t.Errorf("TakeDueForRouting() took %v, want at most 10s", elapsed)
	}
}

// recordingPermit is a Permit that counts reports that no mail is waiting.
type recordingPermit struct{ satisfied int }

func (*recordingPermit) MayOpenConnection(int, int) bool { return false }
func (*recordingPermit) Covers(int) bool                 { return true }

func (*recordingPermit) SetDemand(permits.Demand) {}
func (*recordingPermit) IsContended() bool        { return false }

func (p *recordingPermit) CurrentGrant() (permits.Grant, time.Time) {
	share, nodes := p.RateShare()
	return permits.Grant{Share: share, Nodes: nodes}, time.Time{}
}

func (*recordingPermit) RateShare() (share float64, n int) { return 1, 3 }
func (a *recordingPermit) ConnectionClosed(_ int, satisfied bool) {
	if satisfied {
		a.satisfied++
	}
}

func TestPermitIsReleasedWhenLastShardLeaves(t *testing.T) {
	l := newLanes(400)
	recorder := &recordingPermit{}
	l.sites = site.New(site.Options{Permit: func(string, int) site.Permit { return recorder }})
	l.sites.SetRules(func(limit.Destination) (site, address *limit.Rule) { return &limit.Rule{Connections: 10}, nil })
	first, second := l.o, Leadership{2, 1}
	l.AddLeadership(second)
	l.put("a", "one")
	l.o = second
	l.put("b", "one")
	if l.RemoveLeadership(first); recorder.satisfied != 0 {
		t.Error("the permit was released while another shard has mail")
	}
	if l.RemoveLeadership(second); recorder.satisfied != 1 {
		t.Errorf("the permit was released %d times, want 1", recorder.satisfied)
	}
}

func TestBacklogsLeaveConnectionsForOtherSites(t *testing.T) {
	l := newLanes(100_000)
	for i := range 100 * 100 {
		l.put(fmt.Sprint("m", i), fmt.Sprint("back", i%100))
	}
	if _, start := l.put("new", "other"); !start {
		t.Errorf("new mail for an idle destination got no connection: %+v", l.Load())
	}
}

func TestFailingSitesLeaveConnectionsForHealthyOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLanes(10_000)
		started := 0
		for i := range 1000 {
			name := fmt.Sprint("bad", i)
			s := l.site(name)
			s.RecordConnectionFailure(site.Failure{})
			time.Sleep(time.Millisecond)
			l.put(name, name)
		}
		time.Sleep(10 * time.Second) // their backoff ends
		started = len(l.AcquireWorkers())
		if started == 0 || started >= 500 {
			t.Errorf("%d of 500 connections went to failing destinations, want some but not all", started)
		}
		if _, start := l.put("well", "well"); !start {
			t.Error("a healthy destination got no connection")
		}
	})
}
