package alert

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"quorumta/admin/api"
	"quorumta/telemetry/mailflow"
)

const (
	// loneFailureDelay is how long fewer than minLoginFailures must go without a success to raise an alert for a
	// named application. A nightly job tries only once.
	loneFailureDelay = 15 * time.Minute
	// maxFailingRecords limits the applications and credentials that raise new alerts at once, newest first.
	maxFailingRecords = 100
)

// problems returns the alerts for applications that are over a quota, cannot log in or have fallen silent. It starts
// the silence timer of each application in expected, which maps names to the longest permitted silence.
func (a *Activity) problems(r *evaluation, expected map[string]time.Duration) (found []api.Alert) {
	type keyed struct {
		key string
		activityRecord
	}
	var failing []keyed
	a.mu.Lock()
	for key, record := range a.records {
		if len(record.Failures) > 0 && record.isFailing(r.now) {
			failing = append(failing, keyed{key, *record})
		}
	}
	for application, maxSilence := range expected {
		key := applicationKeyPrefix + application
		a.mergeLocked(key, activityRecord{ExpectedSince: r.now.Round(0)})
		if record := a.records[key]; record != nil {
			found = append(found, r.silenceAlerts(application, record, maxSilence)...)
		}
	}
	a.mu.Unlock()

	slices.SortFunc(failing, func(x, y keyed) int {
		return cmp.Or(y.Since.Compare(x.Since), cmp.Compare(x.key, y.key))
	})
	for i, record := range failing {
		var alerts []api.Alert
		if application, ok := strings.CutPrefix(record.key, applicationKeyPrefix); ok {
			alerts = quotaAlerts(application, &record.activityRecord)
		} else {
			alerts = r.loginAlerts(record.key, &record.activityRecord)
		}
		found = append(found, filterAlerts(alerts, func(a api.Alert) bool { return i < maxFailingRecords || r.open.has(a.ID) })...)
	}
	return found
}

// ExceededLimit returns the rate limit that an application has exceeded, or nil. Unlike the alert, which lasts until its
// mail is accepted again, it ends as soon as that mail would fit.
func (a *Activity) ExceededLimit(application string) *api.ExceededLimit {
	now := wallClock()
	a.mu.Lock()
	defer a.mu.Unlock()
	r := a.records[applicationKeyPrefix+application]
	if r == nil || !r.isFailing(now) {
		return nil
	}
	limit := &api.ExceededLimit{Name: r.Failure.Rate, Reply: quoteReply(r.Failure.Reply), At: api.Time{Time: r.lastFailureAt()}}
	if retryAt := r.Failure.RetryAt; !retryAt.IsZero() {
		if !now.Before(retryAt) {
			return nil
		}
		limit.Until = &api.Time{Time: retryAt}
	}
	return limit
}

// quotaAlerts returns the alerts for an application that has exceeded a rate limit.
func quotaAlerts(application string, x *activityRecord) []api.Alert {
	a := newDerivedAlert(applicationOverQuota, applicationOverQuota+"/"+application, application, x.Failure.Reply, x.Since)
	a.Summary += ": it has exceeded the rate limit " + x.Failure.Rate
	if !x.Failure.LoggedIn {
		return []api.Alert{a}
	}
	if !mailflow.IsNamedApplication(application) {
		a.Summary += ", and its password may have been stolen"
	}
	a.Action = "Run quorumta rate list to see its usage. If the volume is unusual, the password or key may have been stolen: change it, and review the queued mail. " +
		"Otherwise run quorumta rate reset to let it send again, or raise the limit under applications or rates."
	login := newDerivedAlert(loginLimited, a.ID, x.Failure.Rate, x.Failure.Reply, x.Since)
	login.Subject = application
	login.Application = application
	return []api.Alert{a, login}
}

// loginAlerts returns the alert for a failing credential, unless somebody may just have mistyped a password.
func (r *evaluation) loginAlerts(key string, record *activityRecord) []api.Alert {
	id := applicationCannotLogIn + "/" + key
	delay := loneFailureDelay
	// Repeated failures with no success between them raise the alert sooner.
	if len(record.Failures) >= minLoginFailures && record.LastSuccess.Before(record.Failures[0]) {
		delay = quietPeriod
	}
	// Isolated failures matter only for a named application, which may try just once.
	if !r.open.has(id) && !mailflow.IsNamedApplication(record.Application) && delay == loneFailureDelay {
		return nil
	}
	// A new alert requires that the last attempt has failed and that the delay has passed.
	if !r.open.has(id) && (record.LastSuccess.After(record.lastFailureAt()) || r.now.Sub(record.Since) < delay) {
		return nil
	}
	a := newDerivedAlert(applicationCannotLogIn, id, record.Application, record.Failure.Reply, record.Since)
	a.Summary += " from " + record.Failure.Client
	return []api.Alert{a}
}

// silenceAlerts returns the alert for an application if it has sent no mail for longer than maxSilence.
func (r *evaluation) silenceAlerts(application string, record *activityRecord, maxSilence time.Duration) []api.Alert {
	id := applicationSilent + "/" + application
	last := cmp.Or(record.LastSuccess, record.ExpectedSince)
	if r.now.Sub(last) <= maxSilence {
		return nil
	}
	// Its mail may have gone to a node that has not reported it yet.
	if !r.open.has(id) && (!r.complete || r.conditionDuration(id) < 2*fetchInterval) {
		return nil
	}
	a := newDerivedAlert(applicationSilent, id, application, "", last.Add(maxSilence))
	a.Summary += ": no mail since " + last.UTC().Format(time.RFC3339)
	return []api.Alert{a}
}
