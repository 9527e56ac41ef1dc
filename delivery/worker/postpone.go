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
		p.o.Window.Done(j, time.Time{})
		return
	}
	cause, _ := j.Lane.Site.Failing()
	if j.Handling != nil {
		a.Handling = *j.Handling
	}
	a.setHost(cause)
	a.site = j.Lane.Site
	a.stage = delegation.Connecting
	j.Lane.Site.RecordWaiting(a.Message, a.recipients[0])
	a.continueJobTrace(j)
	a.hosts = j.Lane.Site.Hosts()
	a.ownRetryTime = j.WaysOut != nil
	verdicts := siteVerdicts(j.Lane.Site, a.recipients, outcome.Deferred, cause)
	a.traceUntried(verdicts)
	a.traceJobWait(p.o.Records, j)
	again := a.Record(verdicts)
	p.o.Window.Done(j, p.toLocalTime(a.leader, again))
}
