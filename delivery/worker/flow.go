package worker

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"quorumta/delivery/breaker"
	"quorumta/delivery/outcome"
	"quorumta/delivery/route"
	"quorumta/delivery/site"
	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/telemetry/mailflow"
)

// An attempt counts as failing after maxSilence, plus the time that its content takes at slowBytesPerSecond.
const (
	maxSilence         = 40 * time.Second
	slowBytesPerSecond = 20_000
)

// maxSetupTime is how long opening a session may take before the destination's status shows a hang. It exceeds the
// delays with which hosts detect early talkers.
const maxSetupTime = 10 * time.Second

// RecordWaiting reports recipients to the alerts as deferred, although they have no verdict yet.
func (a *Attempt) RecordWaiting(s *site.Site, recipients []uint32, cause site.Failure) {
	a.site = s
	a.setHost(cause)
	a.recordFlow(siteVerdicts(s, recipients, outcome.Deferred, cause))
}

// watchSilence reports the recipients as deferred if done is not called in time. SMTP timeouts take up to ten minutes,
// which is too late for an alert. The attempt continues, and its result replaces that report. Meanwhile the
// destination's status shows a hang.
func (a *Attempt) watchSilence(kind event.ErrorKind) (done func() bool) {
	if a.session != nil || len(a.hosts) == 0 {
		return func() bool { return false }
	}
	snapshot := &Attempt{Attempt: a.Attempt, pool: a.pool, site: a.site, hosts: a.hosts, recipients: slices.Clone(a.recipients)}
	limit := maxSilence + time.Duration(a.Message.Accepted.Size/slowBytesPerSecond)*time.Second
	hang := &site.Hang{Since: a.pool.o.Now(), Failure: site.Failure{Kind: kind, Host: a.hosts[0].Name, Reply: mail.Reply{Text: "the host is not responding"}}}
	var setupTimer *time.Timer
	if kind == event.ErrorConnectTimeout {
		setupTimer = time.AfterFunc(maxSetupTime, func() { snapshot.site.BeginHang(hang) })
	}
	stopSilenceTimer := afterUncongested(a.site, limit, func() {
		if setupTimer == nil {
			snapshot.site.BeginHang(hang)
		}
		snapshot.RecordWaiting(snapshot.site, snapshot.recipients, hang.Failure)
	})
	return func() bool {
		inTime := stopSilenceTimer()
		if !inTime || (setupTimer != nil && !setupTimer.Stop()) {
			snapshot.site.EndHang(hang)
		}
		return inTime
	}
}

// afterUncongested is like time.AfterFunc, but postpones f for as long as transfers to s are slowed by a full path.
// stop reports whether it has prevented the call.
func afterUncongested(s *site.Site, wait time.Duration, f func()) (stop func() bool) {
	var (
		mu    sync.Mutex
		timer *time.Timer
		ended bool
	)
	mu.Lock()
	defer mu.Unlock()
	timer = time.AfterFunc(wait, func() {
		congested := s.IsCongested()
		mu.Lock()
		due := !ended && !congested
		if due {
			ended = true
		} else if !ended {
			timer.Reset(maxSilence)
		}
		mu.Unlock()
		if due {
			f()
		}
	})
	return func() bool {
		mu.Lock()
		defer mu.Unlock()
		timer.Stop()
		prevented := !ended
		ended = true
		return prevented
	}
}

// recordFlow adds verdicts to the totals from which alerts are derived. It leaves out everyday failures, an MX host's
// first deferral if that may be greylisting, and the mail that the relay has generated itself.
func (a *Attempt) recordFlow(verdicts []outcome.Verdict) {
	flow := a.pool.o.Flow
	accepted := &a.Message.Accepted
	if flow == nil || accepted.Originator() == mail.RelayApplication() {
		return
	}
	from := accepted.Envelope.From
	shared := mailflow.Mail{Untrusted: !a.pool.o.Queue.IsOwnMail(accepted), Application: accepted.Owner().String(), Sender: mail.Fold(from.String())}
	for i := range verdicts {
		v := &verdicts[i]
		if v.Outcome == outcome.Returned || (!v.HopRefused && mailflow.IsRoutineFailure(v.Reply, v.Class)) {
			continue
		}
		to := &a.Message.Recipients[v.Recipient]
		result := mailflow.Result{Mail: shared, Message: string(accepted.ID), To: to.Address, FirstTried: cmp.Or(to.FirstFailed, a.startedAt)}
		result.Router = cmp.Or(v.Router, a.Router)
		result.Domain = mail.Fold(to.Address.Domain)
		result.Outside = !breaker.AreRelated(result.Domain, mail.Fold(from.Domain))
		result.Provider = a.provider()
		if result.Provider != "" {
			result.Node = a.pool.o.Process.Node
		}
		if result.Provider != "" && v.Outcome == outcome.Deferred && !v.Expired && mailflow.MayBeGreylisting(v.Reply, v.Class) {
			switch to.Tries {
			case 0:
				continue
			case 1: // it counts from now, since newer mail may have displaced the results of its first attempt's time
				result.FirstTried = a.startedAt
			}
		}
		if v.Outcome != outcome.Delivered {
			result.Failure = a.flowFailure(v, &result.Mail)
		}
		flow.Add(result, time.Now())
	}
}

// provider returns the name of the operator of the attempt's MX hosts, or "" if the next hop is configured.
func (a *Attempt) provider() string {
	switch {
	case a.site == nil && a.MX:
		return a.Host
	case a.site == nil || a.site.HasConfiguredHosts() || len(a.hosts) == 0:
		return ""
	}
	first := a.hosts[0].Name // hosts of equal preference are shuffled
	for i := range a.hosts {
		first = min(first, a.hosts[i].Name)
	}
	return cmp.Or(a.site.Provider(), first)
}

// flowFailure returns the cause of a negative verdict. It sets the provider of m if routing has failed for the
// recipient's domain.
func (a *Attempt) flowFailure(v *outcome.Verdict, m *mailflow.Mail) *mailflow.Failure {
	f := &mailflow.Failure{Error: v.Kind.String(), Queued: v.Outcome != outcome.Failed && !v.Expired}
	f.UnknownDomain = mailflow.IsUnknownDomain(v.Reply) && m.Router != "" && !v.HopRefused
	f.Reply = breaker.Quote(v.Reply)
	if a.mayQuoteMessage(v) {
		f.Reply = breaker.Quote(mailflow.WithoutSubject(v.Reply, a.Message.Accepted.Subject))
	}
	switch {
	case v.Kind == event.ErrorInternal:
		f.Local = true
		m.Provider = ""
	case v.Kind == event.ErrorRouting:
		f.Source = strings.TrimSpace("router " + m.Router)
		if v.Reply.Enhanced == "4.4.3" {
			f.Source = "DNS resolver"
		}
		if strings.Contains(v.Reply.Text, " "+m.Domain) {
			m.Provider = m.Domain
		}
		f.Local = f.Queued && m.Provider == "" && !f.UnknownDomain
	case a.Host == "":
		f.Source = "transport " + a.Transport
	default:
		f.Source = "next hop " + a.Host
	}
	if m.Provider != "" || f.Local {
		return f
	}
	switch {
	case a.site != nil:
		f.Destination = a.site.Key()
		f.AnySender = a.site.Breaker().RefusesOtherSenders(a.Message.Accepted.Envelope.From, v.Reply)
	case len(a.hosts) > 0:
		f.Destination = net.JoinHostPort(a.hosts[0].Name, fmt.Sprint(a.hosts[0].Port))
	case a.leaderSite != nil && slices.ContainsFunc(a.leaderSite.Hosts(), func(h route.Host) bool { return h.Name == a.Host }):
		f.Destination = a.leaderSite.Key()
	}
	return f
}

// mayQuoteMessage reports whether the author of a verdict's reply may have seen the message.
func (a *Attempt) mayQuoteMessage(v *outcome.Verdict) bool {
	switch v.Kind {
	case event.ErrorRouting:
		return v.Reply.Enhanced == "4.3.5" // the error of an expression
	case event.ErrorRecipient:
		return len(a.hosts) == 0 || a.repliesAfterContent
	case event.ErrorLost:
		return v.Reply.Code != 0
	}
	return v.Kind == event.ErrorContent || v.Kind == event.ErrorQuota
}
