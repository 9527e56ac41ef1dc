package worker

import (
	"time"

	"quorumta/delivery/activequeue"
	"quorumta/delivery/delegation"
	"quorumta/delivery/outcome"
)

// Postpone defers the recipients of a job that has waited too long for a failing destination.
func (p *Pool) Postpone(j *activequeue.Job) {
	a := p.readJob(j, nil)
	if a == nil {
		p.o.ActiveQueue.Done(j, time.Time{})
		return
	}
	cause, _ := j.Queue.Site.Failing()
	if j.Handling != nil {
		a.Handling = *j.Handling
	}
	a.setHost(cause)
	a.site = j.Queue.Site
	a.stage = delegation.Connecting
	j.Queue.Site.RecordWaiting(a.Message, a.recipients[0])
	a.continueJobTrace(j)
	a.hosts = j.Queue.Site.Hosts()
	a.ownRetryTime = j.Upstreams != nil
	verdicts := siteVerdicts(j.Queue.Site, a.recipients, outcome.Deferred, cause)
	a.traceUntried(verdicts)
	a.traceJobWait(p.o.RecordCtx, j)
	nextDue := a.Record(verdicts)
	p.o.ActiveQueue.Done(j, p.toLocalTime(a.leader, nextDue))
}
