package window

import (
	"slices"
	"time"

	"quorumta/mail"
)

// flow is the unit of fair scheduling: a sender within one leadership, or a single bulk mailing. Mail of a
// shard gained by failover therefore moves at once, whatever else is waiting, and a sender's individual
// messages do not wait behind its mailing.
type flow struct {
	leadership Office
	sender     string
	mailing    mail.MessageID
}

// fairQueue serves flows round-robin and each flow in FIFO order, so that a large mailing does not delay other
// senders.
type fairQueue struct {
	senders map[flow][]*Job
	// turns lists the flows that have jobs, next first.
	turns []flow
	n     int
}

// flow returns the flow that the job is scheduled in.
func (j *Job) flow() flow {
	t := flow{leadership: j.Office, sender: j.Sender}
	if j.Mailing {
		t.mailing = j.ID
	}
	return t
}

func (f *fairQueue) len() int { return f.n }

// push appends j to its flow.
func (f *fairQueue) push(j *Job) {
	if f.senders == nil {
		f.senders = map[flow][]*Job{}
	}
	t := j.flow()
	list := f.senders[t]
	if len(list) == 0 {
		f.turns = append(f.turns, t)
	}
	f.senders[t] = append(list, j)
	f.n++
}

// pushFront requeues a job that was popped but could not be run.
func (f *fairQueue) pushFront(j *Job) {
	t := j.flow()
	list := f.senders[t]
	if len(list) == 0 {
		f.push(j)
		return
	}
	f.senders[t] = slices.Insert(list, 0, j)
	f.n++
}

// pop removes and returns the next job, or nil.
func (f *fairQueue) pop() *Job {
	if f.n == 0 {
		return nil
	}
	t := f.turns[0]
	f.turns = f.turns[1:]
	list := f.senders[t]
	j := list[0]
	list[0] = nil
	f.n--
	if len(list) == 1 {
		delete(f.senders, t)
		return j
	}
	f.senders[t] = list[1:]
	f.turns = append(f.turns, t)
	return j
}

// popLast removes and returns the newest job of the flow whose turn is last, or nil.
func (f *fairQueue) popLast() *Job {
	if f.n == 0 {
		return nil
	}
	last := len(f.turns) - 1
	t := f.turns[last]
	list := f.senders[t]
	j := list[len(list)-1]
	list[len(list)-1] = nil
	f.n--
	if len(list) == 1 {
		delete(f.senders, t)
		f.turns = f.turns[:last]
		return j
	}
	f.senders[t] = list[:len(list)-1]
	return j
}

// takeOlderThan removes and returns up to n jobs that started waiting before t.
func (f *fairQueue) takeOlderThan(t time.Time, n int) []*Job {
	var old []*Job
	f.filter(func(j *Job) bool {
		if len(old) == n || !j.since.Before(t) {
			return true
		}
		old = append(old, j)
		return false
	})
	return old
}

// filter removes the jobs for which keep returns false.
func (f *fairQueue) filter(keep func(*Job) bool) {
	f.turns = slices.DeleteFunc(f.turns, func(t flow) bool {
		list := f.senders[t]
		before := len(list)
		list = slices.DeleteFunc(list, func(j *Job) bool { return !keep(j) })
		f.n -= before - len(list)
		if len(list) == 0 {
			delete(f.senders, t)
			return true
		}
		f.senders[t] = list
		return false
	})
}
