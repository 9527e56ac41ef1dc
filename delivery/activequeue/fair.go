package activequeue

import (
	"slices"

	"quorumta/mail"
)

// flow is the smallest unit of fair scheduling: a sender, or a single bulk mailing. A sender's individual
// messages therefore do not wait behind its mailing.
type flow struct {
	sender  string
	mailing mail.MessageID
}

// flow returns the flow that the job is scheduled in.
func (j *Job) flow() flow {
	t := flow{sender: j.Sender}
	if j.IsBulk {
		t.mailing = j.ID
	}
	return t
}

// flows holds the jobs of one family, each flow in FIFO order.
type flows = ring[flow, []*Job]

// fairQueue serves families round-robin, and likewise the flows of each family, so that a large mailing does not
// delay other senders.
type fairQueue struct {
	families ring[family, flows]
}

func (f *fairQueue) len() int { return f.families.jobs }

// push appends j to its flow.
func (f *fairQueue) push(j *Job) {
	group := f.families.join(j.family())
	m := group.queue.join(j.flow())
	f.store(group, m, append(m.queue, j))
}

// store replaces the jobs of the flow m, which belongs to group.
func (f *fairQueue) store(group *member[family, flows], m *member[flow, []*Job], jobs []*Job) {
	m.queue = jobs
	group.queue.resize(m, len(jobs))
	f.families.resize(group, group.queue.jobs)
}

// pushFront requeues a job that was popped but could not be run, and returns its turn to it.
func (f *fairQueue) pushFront(j *Job) {
	group := f.families.join(j.family())
	m := group.queue.join(j.flow())
	f.store(group, m, slices.Insert(m.queue, 0, j))
	group.queue.giveTurn(m)
	f.families.giveTurn(group)
}

// pop removes and returns the next job, or nil.
func (f *fairQueue) pop() *Job {
	if f.len() == 0 {
		return nil
	}
	group := f.families.takeTurn()
	m := group.queue.takeTurn()
	j := m.queue[0]
	m.queue[0] = nil
	f.store(group, m, m.queue[1:])
	return j
}

// shed removes and returns the newest job of the longest family's longest flow, or nil.
func (f *fairQueue) shed() *Job {
	if f.len() == 0 {
		return nil
	}
	return f.shedFrom(f.families.longest())
}

// shedFrom removes and returns the newest job of a family's longest flow.
func (f *fairQueue) shedFrom(group *member[family, flows]) *Job {
	m := group.queue.longest()
	last := len(m.queue) - 1
	j := m.queue[last]
	m.queue[last] = nil
	f.store(group, m, m.queue[:last])
	return j
}

// evict removes and returns a job of a family or flow that has more jobs than that of incoming, or returns nil.
func (f *fairQueue) evict(incoming *Job) *Job {
	key := incoming.family()
	if f.families.hasLongerThan(f.families.sizeOf(key)) {
		return f.shed()
	}
	if own := f.families.find(key); own != nil && own.queue.hasLongerThan(own.queue.sizeOf(incoming.flow())) {
		return f.shedFrom(own)
	}
	return nil
}

// filter removes the jobs for which keep returns false.
func (f *fairQueue) filter(keep func(*Job) bool) {
	for group := range f.families.all() {
		for m := range group.queue.all() {
			f.store(group, m, slices.DeleteFunc(m.queue, func(j *Job) bool { return !keep(j) }))
		}
	}
}
