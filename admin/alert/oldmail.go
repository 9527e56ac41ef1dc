package alert

import (
	"context"
	"slices"
	"strings"
	"time"

	"quorumta/admin/api"
	"quorumta/telemetry/mailflow"
)

// OldMailAge is the age from which queued mail is reported.
const OldMailAge = 24 * time.Hour

// OldMail stands for the similar recipients that have been queued for longer than OldMailAge.
type OldMail struct {
	// Application is empty unless they are from one of our clients, and deferred for more than an everyday reason.
	Application string
	// Host has given Reply, which must not quote the message.
	Host, Reply string
	Since       time.Time
}

// scanOldMail keeps w.oldMail current until ctx is done.
func (w *Watcher) scanOldMail(ctx context.Context) {
	for pause := evalInterval; w.o.OldMail != nil; {
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return
		}
		startedAt := time.Now()
		found := w.o.OldMail(ctx)
		w.oldMail.Store(&found)
		pause = evalInterval + min(scanPauseFactor*time.Since(startedAt), slowBacklogInterval)
	}
}

// oldMailProblems returns a warning for each application whose old mail no other alert explains, and one notice for
// all other old mail. before is the last list.
func (r *evaluation) oldMailProblems(old []OldMail, before []api.Alert) (found []api.Alert) {
	for _, m := range old {
		a := newDerivedAlert(mailIsOld, mailIsOld+"/application/"+m.Application, m.Application, m.Reply, m.Since)
		a.Action = fillApplication(a.Action, m.Application)
		if m.Application == "" || (!r.open.has(a.ID) && slices.ContainsFunc(before, m.isExplainedBy)) {
			a = newDerivedAlert(mailIsOld, mailIsOld+"/cluster", "cluster", "", m.Since)
			a.Notice = true
			a.Application = ""
			a.Summary = "A message has been queued for more than a day"
			a.Action = "Run quorumta queue list --age 1d to see why. The message may need to be released, rerouted or bounced."
		}
		found = append(found, a)
	}
	return Merge(found)
}

// isExplainedBy reports whether an alert already covers the mail.
func (m OldMail) isExplainedBy(a api.Alert) bool {
	switch {
	case a.Notice || a.Impact == "" || mailflow.ReplyCodes(a.Reply) != mailflow.ReplyCodes(m.Reply):
		return false
	case isSiteAlert(a):
		return m.Host != "" && strings.Contains(a.Subject, m.Host)
	}
	return impactScopeOf(a) == allMail || a.ID == flowID(mailflow.Scope{Kind: mailflow.Application, Name: m.Application})
}
