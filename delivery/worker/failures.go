package worker

import (
	"time"

	"quorumta/delivery/egress"
	"quorumta/delivery/failures"
	"quorumta/delivery/outcome"
	"quorumta/delivery/retry"
	"quorumta/delivery/route"
	"quorumta/delivery/site"
	"quorumta/internal/security/tlspolicy"
	"quorumta/queue/event"
)

// whereto is which hosts an attempt may go to and how, and which of them have
// failed it.
type whereto struct {
	hosts  []route.Host
	failed []failures.Key
	// policy is what a connection must be like.
	policy *tlspolicy.Policy
	// way is how the message leaves; nil leaves it to the system.
	way *egress.Way
	// traced: the hosts are told the trace.
	traced bool
	// ownClock: the mail has other ways out. For how long these hosts have failed for other mail
	// must not end its retries.
	ownClock bool
}

// peer is the key of the host that the attempt has come to, in a list.
func (w *whereto) peer(host, ip string) []failures.Key {
	for _, h := range w.hosts {
		if h.Name == host && h.Addr.String() == ip {
			return failures.Hosts([]route.Host{h})
		}
	}
	return nil
}

// failedBy are the keys of the hosts that a failure to connect speaks of. Any domain can name a
// large provider's hosts behind its own: they must not be taken for bad without being tried.
func (w *whereto) failedBy(f *site.Failure) []failures.Key {
	switch {
	case f.Demand:
		return w.failed
	case f.Alone:
		return w.peer(f.Host, f.IP)
	}
	return failures.Hosts(w.hosts)
}

// rememberFailures notes in the memory of the cluster what an attempt has met, before the
// retry rules are asked: they count from the first failure that anybody has met.
func (a *Attempt) rememberFailures(verdicts []outcome.Verdict, r *retry.Rules) {
	known := a.pool.o.Failures
	for i := range verdicts {
		v := &verdicts[i]
		if v.What == outcome.Delivered || v.What == outcome.Failed {
			known.Worked(failures.Recipient(r, a.Message, v.Recipient), nil)
			continue
		}
		if v.What != outcome.Deferred || !v.Wait.IsZero() {
			continue
		}
		switch retry.ClassOf(v.Kind) {
		case retry.Host:
			for _, key := range a.failed {
				known.Failed(key, v.Kind, v.Reply)
				if name, ok := key.HostName(); ok {
					known.Failed(failures.Name(name), v.Kind, v.Reply)
				}
			}
			a.failed = nil // once is enough
		case retry.Address:
			if v.Kind != event.ErrorRouting { // name servers fail for all, and are no address
				known.Failed(failures.Recipient(r, a.Message, v.Recipient), v.Kind, v.Reply)
			}
		}
	}
}

// firstFailure is the first failure of what a verdict speaks of, whatever mail met it;
// the zero time where nothing is known.
func (a *Attempt) firstFailure(r *retry.Rules) func(retry.Class, uint32) time.Time {
	return func(class retry.Class, n uint32) time.Time {
		var f failures.Failure
		switch class {
		case retry.Host:
			if !a.ownClock {
				f, _ = a.pool.o.Failures.Together(failures.Hosts(a.hosts))
			}
		case retry.Address:
			f, _ = a.pool.o.Failures.Get(failures.Recipient(r, a.Message, n))
		}
		return f.By(a.pool.o.Failures.Behind(a.office.Now())).First
	}
}

// rememberNextTry notes when the retry rules want hosts to be tried again that fail.
func (a *Attempt) rememberNextTry(verdicts []outcome.Verdict) {
	for i := range verdicts {
		v := &verdicts[i]
		if v.What == outcome.Deferred && v.Wait.IsZero() && retry.ClassOf(v.Kind) == retry.Host && !v.Next.IsZero() {
			known := a.pool.o.Failures
			known.Wait(failures.Hosts(a.hosts), v.Next.Add(-known.Behind(a.office.Now())), v.Past)
			return
		}
	}
}
