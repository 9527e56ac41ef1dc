package activequeue

import (
	"slices"
	"time"

	"go.opentelemetry.io/otel/trace"

	"quorumta/delivery/failover"
	"quorumta/delivery/route"
	"quorumta/delivery/site"
	"quorumta/mail"
	"quorumta/queue/leader"
	"quorumta/queue/state"
)

// Leadership identifies one leadership of a shard. Jobs in flight under one term are not tracked under the next.
type Leadership struct {
	Shard uint16
	Term  uint64
}

// Key identifies a message in the window.
type Key struct {
	Leadership Leadership
	ID         mail.MessageID
}

// Job is a set of recipients of one message that are sent to one destination together.
type Job struct {
	Key
	// Applications take turns, and so do the senders of each. IsBulk marks a message with many jobs at the
	// destination, which gets its own turn.
	Application mail.Application
	Sender      string
	IsBulk      bool
	Priority    mail.Priority
	// SizeBytes is the size of the message.
	SizeBytes int64
	// AcceptedAt is when the message was accepted. It lets new mail overtake a backlog.
	AcceptedAt time.Time
	// Due is when the recipients became due. It locates the message in the due index if the job is dropped.
	Due        time.Time
	Recipients []uint32
	// Handling holds the routers' per-recipient settings. It may be nil.
	Handling *mail.Handling
	// Plan caches the routing result. It is nil if the message is large or many jobs are waiting.
	Plan *Plan
	// Deadline is when the message must be routed again so that its sender is notified (RFC 2852), or zero.
	Deadline time.Time
	// Upstreams lists the job's upstreams. If nil, only the queue's destination can be used.
	Upstreams *Upstreams
	// Round is what earlier jobs have done in the same attempt.
	Round Round
	// Routed connects the job to the trace of its routing.
	Routed Routed
	// Suspicion says whether the message may have crashed other processes.
	Suspicion leader.Suspicion
	// Ticket is set if other nodes are to carry out the job. Session is set if this node does so for another one.
	Ticket  Ticket
	Session Session
	// Queue is set by Add.
	Queue *DestinationQueue
	// waitingSince is when the job started waiting, and enqueuedAt is when it entered this queue.
	waitingSince, enqueuedAt time.Time
	// lowTurn is set if the job was served on a turn reserved for lower priorities.
	lowTurn bool
}

// Round describes an attempt that continues at another host, upstream or node.
type Round struct {
	// Transmissions counts the final dots that each recipient has been sent. The map is never modified.
	Transmissions map[uint32]int
	// DoubtedClaim, unless 0, is the claim whose final dot the host at DoubtedAt has not answered.
	DoubtedClaim uint32
	DoubtedAt    failover.Address
	// HelpersAsked is set if no helper has got as far as the final dot, and HelpersFailed if all of them have tried.
	HelpersAsked, HelpersFailed bool
}

// Routed is the span in which a job was routed, and the time at which that ended.
type Routed struct {
	Span trace.SpanContext
	At   time.Time
}

// Plan is a snapshot of a message and its routing result.
type Plan struct {
	Message *state.Message
	Target  route.Target
	Router  string
	// ReadAt is when the message was read.
	ReadAt time.Time
}

// maxPlans is the number of waiting jobs above which new ones drop their Plan to save memory.
const maxPlans = 1000

// DestinationQueue is the queue of one destination. Other packages may use only Site.
type DestinationQueue struct {
	Site *site.Site
	// queue holds the waiting jobs.
	queue priorityQueue
	// idle holds the workers that have an open connection and no job, most recent last.
	idle []chan *Job
	// workers counts the queue's workers, including idle ones.
	workers int
	growth  growth
	// dropped is set if jobs did not fit. A sweep of the index will find them.
	dropped bool
	// gaps records where those jobs are.
	gaps map[gapKey]Gap
	// divertible is set once the queue has had a job with other upstreams.
	divertible bool
	// delegates is set if the jobs have tickets. Site then only limits the workers. public is set if the tickets
	// concern a third party.
	delegates, public bool
}

// handToIdle gives j to the most recently idle worker. It returns false if none is idle.
func (destQueue *DestinationQueue) handToIdle(j *Job) bool {
	k := len(destQueue.idle)
	if k > 0 {
		destQueue.idle[k-1] <- j
		destQueue.idle = destQueue.idle[:k-1]
	}
	return k > 0
}

// entry tracks a message that is being routed or has jobs.
type entry struct {
	// routing is set while its recipients are being routed.
	routing bool
	jobs    []*Job
	// positions holds the index of each job in jobs, or is nil if there have been only a few.
	positions map[*Job]int
}

// maxUnindexedJobs is the number of jobs above which an entry indexes them. A mailing may have a job for each recipient.
const maxUnindexedJobs = 64

// add adds a job to the entry.
func (e *entry) add(j *Job) {
	e.jobs = append(e.jobs, j)
	if e.positions != nil {
		e.positions[j] = len(e.jobs) - 1
	} else if len(e.jobs) > maxUnindexedJobs {
		e.positions = map[*Job]int{}
		for i, j := range e.jobs {
			e.positions[j] = i
		}
	}
}

// remove removes a job, if the entry has it.
func (e *entry) remove(j *Job) {
	if e.positions == nil {
		e.jobs = slices.DeleteFunc(e.jobs, func(x *Job) bool { return x == j })
		return
	}
	i, ok := e.positions[j]
	if !ok {
		return
	}
	last := len(e.jobs) - 1
	e.jobs[i] = e.jobs[last]
	e.positions[e.jobs[i]] = i
	e.jobs = slices.Delete(e.jobs, last, last+1)
	delete(e.positions, j)
}

// reminder schedules a message for routing when some recipients become due while others are still in the window.
type reminder struct {
	at  time.Time
	key Key
}
