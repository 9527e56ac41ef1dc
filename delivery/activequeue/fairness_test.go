package activequeue

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"quorumta/mail"
)

// returnPaths are common forms of a return path for each recipient.
var returnPaths = map[string]func(i int) string{
	"one sender": func(int) string { return "news@shop.example" },
	"plus":       func(i int) string { return fmt.Sprintf("noreply+%d@shop.example", i) },
	"hyphen":     func(i int) string { return fmt.Sprintf("bounce-%s@shop.example", letters(i)) },
	"number":     func(i int) string { return fmt.Sprintf("bounce%d@shop.example", i) },
	"mailman":    func(i int) string { return fmt.Sprintf("list-bounces+%s=x.example@shop.example", letters(i)) },
	"recipient":  func(i int) string { return fmt.Sprintf("%s.smith=x.example@shop.example", letters(i)) },
	"token":      func(i int) string { return fmt.Sprintf("%x0f-01@shop.example", uint64(i)*0x9e3779b97f4a7c15) },
	"subdomain":  func(i int) string { return fmt.Sprintf("bounce@%d.shop.example", i) },
	"SRS":        func(i int) string { return fmt.Sprintf("SRS0=%x=TT=x.example=a@shop.example", i) },
}

// letters spells a number without digits.
func letters(i int) string {
	return string([]byte{'a' + byte(i%26), 'a' + byte(i/26%26), 'a' + byte(i/676)})
}

// offer admits a message with the job j at the destination "busy".
func (l lanes) offer(id string, j Job) {
	j.Key, j.Recipients = Key{l.o, mail.MessageID(id)}, []uint32{0}
	if l.Admit(j.Key) {
		l.Add(&j, l.site("busy"))
		l.MarkRouted(j.Key)
	}
}

// serve finishes the next n jobs of the destination "busy" and returns them.
func (l lanes) serve(n int) (jobs []*Job) {
	for range n {
		j := l.Next(l.destQueues["busy"], 0, func() bool { return false })
		jobs = append(jobs, j)
		l.Done(j, time.Time{})
	}
	return jobs
}

// This holds within one application too, for a newsletter of any age and size.
func TestMessageDoesNotWaitBehindNewsletter(t *testing.T) {
	news, codes := mail.NamedApplication("news"), mail.NamedApplication("codes")
	for name, returnPath := range returnPaths {
		for _, message := range []Job{
			{Application: codes, Sender: returnPath(0), AcceptedAt: time.Now()},
			{Application: codes, Sender: returnPath(0), AcceptedAt: time.Now().Add(-time.Hour)},
			{Application: news, Sender: "noreply@shop.example", AcceptedAt: time.Now()},
			{Application: news, Sender: "app1@shop.example", AcceptedAt: time.Now()},
		} {
			for _, age := range []time.Duration{0, time.Hour} {
				l := newLanes(400)
				for i := range 1000 {
					l.offer(fmt.Sprint(i), Job{Application: news, Sender: returnPath(i), AcceptedAt: time.Now().Add(-age)})
					if i == 500 {
						l.serve(3)
						l.offer("code", message)
					}
				}
				if !slices.ContainsFunc(l.serve(2), func(j *Job) bool { return j.ID == "code" }) {
					t.Errorf("%s, %v old: the message of %s from %s was not among the next two", name, age, message.Application, message.Sender)
				}
			}
		}
	}
}

// Whatever the order of arrival, applications share a full queue and its turns equally, and no job is lost track of.
func TestApplicationsShareFullLane(t *testing.T) {
	for seed := range uint64(50) {
		random, l := rand.New(rand.NewPCG(seed, 0)), newLanes(1200)
		n := 2 + random.IntN(5)
		var arrivals []int
		for app := range n {
			arrivals = append(arrivals, slices.Repeat([]int{app}, 200+random.IntN(1000))...)
		}
		if seed%2 == 0 {
			random.Shuffle(len(arrivals), func(a, b int) { arrivals[a], arrivals[b] = arrivals[b], arrivals[a] })
		}
		for i, app := range arrivals {
			l.offer(fmt.Sprint(i), Job{Application: mail.NamedApplication(letters(app)), Sender: letters(random.IntN(1+app*9)) + "@x.example"})
		}
		if load := l.Load(); load.Waiting != 300 || load.Jobs != 300 || len(l.entries) != 300 {
			t.Fatalf("seed %d: load %+v with %d entries, want 300 of each", seed, load, len(l.entries))
		}
		for round := range 300/n - 1 {
			seen := map[mail.Application]bool{}
			for _, j := range l.serve(n) {
				seen[j.Application] = true
			}
			if len(seen) != n {
				t.Fatalf("seed %d: round %d served %d of %d applications", seed, round, len(seen), n)
			}
		}
	}
}

// Under a rate limit, a worker sends one job and has to return the next.
func TestReturnedJobKeepsItsTurn(t *testing.T) {
	for name, c := range map[string]struct {
		other Job
		want  int
	}{
		"application":     {Job{Application: mail.NamedApplication("b"), AcceptedAt: time.Now()}, 16},
		"old application": {Job{Application: mail.NamedApplication("b")}, 16},
		"sender":          {Job{Sender: "b@x.example", AcceptedAt: time.Now()}, 16},
		"backlog":         {Job{}, 4},
		"priority":        {Job{Priority: -1, AcceptedAt: time.Now()}, 4},
	} {
		l := newLanes(10_000)
		l.site("busy")
		for i := range 100 {
			l.offer(fmt.Sprint("a", i), Job{AcceptedAt: time.Now()})
			l.offer(fmt.Sprint("b", i), c.other)
		}
		got := 0
		for range 32 {
			if l.serve(1)[0].ID[0] == 'b' {
				got++
			}
			l.Requeue(l.Next(l.destQueues["busy"], 0, func() bool { return false }))
		}
		if got != c.want {
			t.Errorf("%s: got %d of 32 turns, want %d", name, got, c.want)
		}
	}
}

func TestNewMailDoesNotWaitForEveryClientsBacklog(t *testing.T) {
	l := newLanes(10_000)
	for i := range 1000 {
		l.offer(fmt.Sprint(i), Job{Application: mail.NamedApplication(letters(i))})
	}
	l.offer("new", Job{Application: mail.NamedApplication(letters(999)), AcceptedAt: time.Now()})
	if !slices.ContainsFunc(l.serve(2), func(j *Job) bool { return j.ID == "new" }) {
		t.Error("the new message was not among the next two")
	}
}

func TestLowPriorityKeepsItsTurnsInFullLane(t *testing.T) {
	l := newLanes(4000)
	for i := range 6000 {
		l.offer(fmt.Sprint(i), Job{Priority: mail.Priority(1 - i/2000%2)})
	}
	low := slices.DeleteFunc(l.serve(80), func(j *Job) bool { return j.Priority > 0 })
	if len(low) != 10 {
		t.Errorf("the lower priority got %d of 80 turns, want 10", len(low))
	}
}

func TestFullWindowHasSpaceForAnotherDestination(t *testing.T) {
	l := newLanes(400)
	for i := range 1000 {
		l.put(fmt.Sprint(i), fmt.Sprint("slow", i%4))
	}
	for i := range 20 {
		l.offer(fmt.Sprint("new", i), Job{})
	}
	if got := l.WaitingBySite()["busy"]; got != 20 {
		t.Errorf("%d of 20 jobs found a place", got)
	}
}

// The gap of an application covers its dropped jobs, and is handed out only when it runs out of others.
func TestGapLocatesDroppedJobsOfDrainedApplication(t *testing.T) {
	l, start := newLanes(400), time.Now().Truncate(time.Second)
	for i := range 1100 {
		j := Job{Application: mail.NamedApplication("news"), Due: start.Add(time.Duration(i) * time.Second)}
		if i >= 1000 {
			j.Application = mail.NamedApplication("billing")
		}
		l.offer(fmt.Sprint(i), j)
	}
	if gaps := l.TakeGaps(9); len(gaps) != 0 {
		t.Fatalf("TakeGaps() = %+v while both applications have jobs", gaps)
	}
	l.destQueues["busy"].queue.filter(func(j *Job) bool { return j.Application.Name == "news" })
	gaps := l.TakeGaps(9)
	if len(gaps) != 1 || gaps[0].Leadership() != l.o || gaps[0].After.Due.Sub(start) != 1050*time.Second || gaps[0].Until.Sub(start) != 1099*time.Second {
		t.Fatalf("TakeGaps() = %+v, want the last 50 messages", gaps)
	}
	l.ReturnGap(gaps[0])
	if again := l.TakeGaps(9); !slices.Equal(again, gaps) || len(l.TakeGaps(9)) != 0 {
		t.Errorf("TakeGaps() after ReturnGap = %+v, want the gap exactly once", again)
	}
}
