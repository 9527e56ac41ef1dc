package window

import (
	"time"

	"quorumta/delivery/route"
	"quorumta/delivery/site"
	"quorumta/mail"
	"quorumta/queue/state"
)

// Office is a leadership, by which it is: what an earlier one has in flight is
// not known to the next.
type Office struct {
	Shard uint16
	Term  uint64
}

// Key names a message that is known to the window.
type Key struct {
	Office Office
	ID     mail.MessageID
}

// Job is recipients of one message that go to one site together.
type Job struct {
	Key
	// Sender takes turns with the others at a site; a Mailing, whose message has many
	// jobs there, takes its own.
	Sender   string
	Mailing  bool
	Priority mail.Priority
	// Accepted is when the message was: new mail need not wait for a backlog.
	Accepted   time.Time
	Recipients []uint32
	// Handling is what routers have said of the recipients; nil: nothing.
	Handling *mail.Handling
	// Plan is what routing has found; nil where it is too large to be kept, or
	// too many wait.
	Plan *Plan
	// Deadline is when the message is routed once more, whatever the job waits for:
	// its sender is to hear of it (RFC 2852). Zero: never.
	Deadline time.Time
	// WaysOut are the sites that it may go to; nil: that of its lane alone.
	WaysOut *WaysOut
	// Lane is where Add put it.
	Lane *Lane
	// since is when it began to wait, arrived when it came into this lane.
	since, arrived time.Time
}

// Plan is a message as it was when it was routed, and where it was to go.
type Plan struct {
	Message *state.Message
	Target  route.Target
	Router  string
	// At is when it was asked for.
	At time.Time
}

// mostPlans is how many jobs may wait with their plans, which are large.
const mostPlans = 1000

// Lane is the queue of a site. Site alone is for others than the window.
type Lane struct {
	Site *site.Site
	// queue is what waits.
	queue ranks
	// idle are the workers with an open connection and nothing to send, the
	// one that began to wait last at the end.
	idle []chan *Job
	// workers counts them, idle or not.
	workers int
	// dropped: jobs did not fit; a sweep of the index will find them.
	dropped bool
	// divertible: it has had jobs with other ways out.
	divertible bool
}

// handToIdle gives a job to the worker that began to wait last; false if none waits.
func (l *Lane) handToIdle(j *Job) bool {
	k := len(l.idle)
	if k > 0 {
		l.idle[k-1] <- j
		l.idle = l.idle[:k-1]
	}
	return k > 0
}

// entry is a message of which something is being done.
type entry struct {
	// routing: its recipients are being routed.
	routing bool
	jobs    []*Job
}

// alarm brings a message back to routing: at that time recipients of it are
// due while others are still in the window.
type alarm struct {
	at  time.Time
	key Key
}
