package mailflow

import (
	"cmp"
	"slices"
	"strings"
	"time"
)

const (
	// An incident needs minFailures distinct recipients in minMessages messages, or massFailures in any number.
	minFailures  = 5
	minMessages  = 3
	massFailures = 20
	// With fewer recipients, it needs minFailures messages of a named application, or repeatedMessages others.
	repeatedMessages = 10
	// If mail is rare, minMessages in a row suffice once they span steadyPeriod.
	steadyPeriod = time.Hour
	// recoveryRun is the number of successes in a row that outdate the failures before them.
	recoveryRun = 3
	// recentPeriod is how long failures count nevertheless, so that luck does not end a partial outage.
	recentPeriod = time.Minute
	// incidentTTL is how long an incident lasts if no mail follows. A nightly job tries again within it.
	incidentTTL = 25 * time.Hour
	// failureTTL is how long a failure adds to later ones. It covers three runs of a weekly job.
	failureTTL = 15 * 24 * time.Hour
	// A domain or provider matters if it gets majorPercent of all mail, or minorPercent if it has begun to refuse it.
	majorPercent = 25
	minorPercent = 10
	// coverPercent is the share of an incident's failures that a scope must contain to describe it.
	coverPercent = 90
	// The scope of an incident is undecided for as long as undecidedMessages other messages usually take to arrive, but
	// at most for maxUndecidedPeriod.
	undecidedMessages  = 8
	maxUndecidedPeriod = 15 * time.Minute
	// A pause of quietGap, such as a night, says nothing about how soon the next message arrives.
	quietGap = 2 * maxUndecidedPeriod
)

// Incident is a scope in which most recent mail does not get through.
type Incident struct {
	Scope
	// Failed of the scope's Total results since the time Since are failures. Last is the latest failed attempt.
	Failed, Total int
	Since, Last   time.Time
	// Failure is the latest of the commonest kind, and Example its mail.
	Failure Failure
	Example Mail
	// Application is set if all failures belong to one.
	Application string
	// Critical is set if more is affected than one person or one minor destination.
	Critical bool
	// Isolated is set if other mail of the same router has got through meanwhile. Undecided is set if the scope is
	// still a guess, which further mail will soon confirm or correct.
	Isolated, Undecided bool
}

// IncidentQuery is what the caller of Incidents knows. Its functions must not use the Tracker.
type IncidentQuery struct {
	Now time.Time
	// HasAlert reports whether a scope has an alert.
	HasAlert func(Scope) bool
	// AlertedHops holds the next hops that have an alert, in the forms of Failure.Destination.
	AlertedHops map[string]bool
	// IsQueued reports whether mail for a domain may still be queued.
	IsQueued func(domain string) bool
}

// Incidents returns the open incidents that continue, followed by new ones for the failures that those do not
// explain. Failures that an alert covers never start another incident, even after that alert has ended.
func (r *Tracker) Incidents(c IncidentQuery) []Incident {
	r.mu.Lock()
	defer r.mu.Unlock()
	j := detector{IncidentQuery: c, tracker: r}
	var failing, candidates []*window
	for _, kind := range kinds {
		first := len(failing)
		for _, w := range r.windows[kind] {
			w.expire(c.Now)
			if w.failures > 0 && c.Now.Sub(lastFailureTime(w.samples)) <= incidentTTL {
				failing = append(failing, w)
			}
		}
		slices.SortFunc(failing[first:], func(a, b *window) int { return compareScopes(a.scope, b.scope) })
	}
	for _, w := range failing {
		if w.failures < minMessages {
			continue
		}
		if !c.HasAlert(w.scope) {
			candidates = append(candidates, w)
		} else if episode := j.findEpisode(j.currentSamples(w), isStillFailing); episode != nil {
			j.addIncident(w, episode)
		}
	}
	for _, w := range failing {
		j.markReported(w)
	}
	for _, w := range candidates {
		if episode := j.findNewEpisode(w); episode != nil {
			j.addIncident(j.narrowScope(w, episode))
		}
	}
	return j.incidents
}

// compareScopes orders two scopes of one kind as their texts would be, without building these.
func compareScopes(a, b Scope) int {
	switch {
	case a.Inbound == b.Inbound:
		return cmp.Compare(a.Name, b.Name)
	case a.Inbound:
		return 1
	}
	return -1
}

// UnresolvedFailures returns the last result of each router and provider, if that is a failure that may still apply.
func (r *Tracker) UnresolvedFailures(c IncidentQuery) (last []Result) {
	r.mu.Lock()
	defer r.mu.Unlock()
	j := detector{IncidentQuery: c, tracker: r}
	for _, kind := range []Kind{Router, Provider} {
		for _, w := range r.windows[kind] {
			if w.failures == 0 || w.scope.Inbound {
				continue
			}
			samples := j.currentSamples(w)
			if len(samples) == 0 {
				continue
			}
			if f := samples[len(samples)-1].Failed; f != nil && (f.Queued || c.Now.Sub(f.LastFailedAt) <= recentPeriod) {
				last = append(last, Result{Mail: f.Mail, Failure: new(f.Failure)})
			}
		}
	}
	return last
}

// detector is one call of Incidents, which holds the record's mutex.
type detector struct {
	IncidentQuery
	tracker   *Tracker
	incidents []Incident
	// episodes holds the samples of each incident in found.
	episodes [][]sample
}

// isExplained reports whether a failure in w belongs to one of the incidents found so far.
func (j *detector) isExplained(w *window, f *failedAttempt) bool {
	for i := range j.incidents {
		if f.isIn(j.incidents[i].Scope) && !failsSeparately(w.scope, f, j.episodes[i]) {
			return true
		}
	}
	return false
}

// isExplainedByHop reports whether a failure in w belongs to the alert about its next hop.
func (j *detector) isExplainedByHop(w *window, f *failedAttempt) bool {
	if !j.AlertedHops[f.Destination] {
		return false
	}
	all := j.tracker.windowLocked(Scope{Kind: All}).samples
	hopFailures := withoutSamples(all, func(s sample) bool { return s.isSuccess() || s.Failed.Destination != f.Destination })
	return len(hopFailures) == 0 || !failsSeparately(w.scope, f, hopFailures)
}

// failsSeparately reports whether f shows that an application, client or sender has a problem of its own amid an
// episode: none of its mail has the episode's cause, and no other mail has that of f.
func failsSeparately(scope Scope, f *failedAttempt, episode []sample) bool {
	if !scope.Kind.isOrigin() {
		return false
	}
	episodeCause := commonestFailure(episode).cause()
	ownCause := f.cause()
	if ownCause == episodeCause {
		return false
	}
	sameProvider := false
	senders := map[string]bool{}
	for _, s := range withoutSamples(episode, sample.isSuccess) {
		cause := s.Failed.cause()
		inScope := s.Failed.isIn(scope)
		if (cause == episodeCause && inScope) || (cause == ownCause && !inScope) {
			return false
		}
		if cause == episodeCause {
			sameProvider = sameProvider || s.Failed.Provider == f.Provider
			senders[s.Failed.Sender] = true
		}
	}
	// Each provider has its own reply to a fault that affects all senders, such as a blocked address.
	return sameProvider || len(senders) == 1
}

// markReported marks the failures that an alert covers.
func (j *detector) markReported(w *window) {
	for i := range w.samples {
		s := &w.samples[i]
		if s.isSuccess() || s.Reported {
			continue
		}
		if j.isExplainedByHop(w, s.Failed) || j.isExplained(w, s.Failed) {
			j.tracker.version++
			s.Reported = true
			s.version = j.tracker.version
			w.version = j.tracker.version
		}
	}
}

// currentSamples returns a window's samples without the deferrals of mail that has left the queue by another way,
// and without the refusals of an untrusted client since which the real sender has succeeded.
func (j *detector) currentSamples(w *window) []sample {
	var lastSuccess int64
	for _, s := range w.samples {
		if s.isSuccess() {
			lastSuccess = s.AtMicros
		}
	}
	return withoutSamples(w.samples, func(s sample) bool {
		f := s.Failed
		if f == nil {
			return false
		}
		// Queued mail is retried within incidentTTL. After that, it is other mail that waits for the domain.
		age := j.Now.Sub(f.LastFailedAt)
		gone := f.Queued && age > recentPeriod && (age > incidentTTL || !j.IsQueued(f.Domain))
		return gone || (f.Untrusted && !f.Local && s.AtMicros < lastSuccess)
	})
}

// findEpisode returns the latest samples if they satisfy isFailing, and otherwise nil.
func (j *detector) findEpisode(samples []sample, isFailing func([]sample) bool) []sample {
	if episode := j.sinceRecovery(samples); isFailing(episode) {
		return episode
	}
	if recent := withoutSamples(samples, func(s sample) bool { return j.Now.Sub(s.at()) > recentPeriod }); isFailing(recent) {
		return recent
	}
	return nil
}

// sinceRecovery returns the samples after the last recovery. A recovery is a run of recoveryRun successes, a success
// that leaves the failures in the minority or, if mail is rare, a single success on a path that was failing.
func (j *detector) sinceRecovery(samples []sample) []sample {
	start := 0
	consecutiveSuccesses := 0
	for i, s := range samples {
		if !s.isSuccess() {
			consecutiveSuccesses = 0
			continue
		}
		consecutiveSuccesses++
		next := j.Now
		if i+1 < len(samples) {
			next = samples[i+1].at()
		}
		wasFailing := func(old sample) bool { return !old.isSuccess() && old.Path == s.Path }
		repaired := next.Sub(s.at()) >= recentPeriod && slices.ContainsFunc(samples[start:i], wasFailing)
		outweighed := 2*countFailures(samples[start:i]) < i+1-start
		if consecutiveSuccesses >= recoveryRun || repaired || outweighed {
			start = i + 1
		}
	}
	return samples[start:]
}

// isStillFailing is a weaker form of isMostlyFailing, which keeps an alert from flapping.
func isStillFailing(samples []sample) bool {
	failures := countFailures(samples)
	return (failures >= minFailures && 3*failures > len(samples)) || isSteady(samples)
}

// isSteady reports whether the samples end with failures of several messages that were sent over a long time.
func isSteady(samples []sample) bool {
	start := len(samples)
	for start > 0 && !samples[start-1].isSuccess() {
		start--
	}
	run := samples[start:]
	return countMessages(run) >= minMessages && run[len(run)-1].at().Sub(run[0].at()) >= steadyPeriod
}

// isMostlyFailing reports whether the failures are steady, or are numerous and outnumber the successes by more than chance.
func isMostlyFailing(samples []sample) bool {
	if isSteady(samples) {
		return true
	}
	failures := countFailures(samples)
	if successes := len(samples) - failures; failures < successes+minFailures {
		return false
	}
	recipients := countDistinct(samples, func(f *failedAttempt) uint32 { return f.Recipient })
	messages := countMessages(samples)
	switch f := commonestFailure(samples); {
	case recipients >= minFailures:
		return recipients >= massFailures || messages >= minMessages
	case f.Inbound && strings.HasPrefix(f.Reply, "4"): // a client's retries look like new messages
		return false
	case IsNamedApplication(f.Application):
		return messages >= minFailures
	}
	return messages >= repeatedMessages
}

// countMessages returns the number of messages that have failed.
func countMessages(samples []sample) int {
	return countDistinct(samples, func(f *failedAttempt) uint32 { return f.Message })
}

// countDistinct returns the number of values that an attribute has among the failures.
func countDistinct[T comparable](samples []sample, attribute func(*failedAttempt) T) int {
	values := map[T]bool{}
	for _, s := range samples {
		if !s.isSuccess() {
			values[attribute(s.Failed)] = true
		}
	}
	return len(values)
}

// findNewEpisode returns the samples of a period of failures that warrants a new incident in w, a scope without an
// alert, or nil. It ignores the failures that are already reported or explained.
func (j *detector) findNewEpisode(w *window) []sample {
	samples := withoutSamples(j.currentSamples(w), func(s sample) bool {
		return !s.isSuccess() && (s.Reported || j.isExplained(w, s.Failed))
	})
	episode := j.findEpisode(samples, isMostlyFailing)
	if episode == nil || !j.warrantsIncident(w, samples, episode) {
		return nil
	}
	return episode
}

// warrantsIncident reports whether an episode, which ends the given samples of w, is worth a new incident.
func (j *detector) warrantsIncident(w *window, samples, episode []sample) bool {
	f := commonestFailure(episode)
	switch kind := w.scope.Kind; {
	case f.Local && f.Inbound && kind != All && f.LastFailedAt.Sub(episode[0].at()) < recentPeriod/2:
		return false // a brief failure that other clients have outlived
	case kind == Domain || kind == Provider:
		return j.isMajor(w, f) || (w.hasSucceeded && !f.Queued && isSteady(episode))
	case f.Provider != "" && countDistinct(episode, func(f *failedAttempt) string { return f.Provider }) == 1:
		// A few messages in a row for one third party say little about mail for others.
		return !hasOtherPaths(samples) || (isMostlyFailing(samples) && 2*countFailures(samples) > len(samples))
	}
	return true
}

// hasOtherPaths reports whether mail has got through for a sender and domain that have no failure.
func hasOtherPaths(samples []sample) bool {
	failing := map[uint32]bool{}
	for _, s := range samples {
		failing[s.Path] = failing[s.Path] || !s.isSuccess()
	}
	return slices.ContainsFunc(samples, func(s sample) bool { return !failing[s.Path] })
}

// isMajor reports whether a domain or provider that fails with f gets a large share of all mail.
func (j *detector) isMajor(w *window, f *failedAttempt) bool {
	all := j.tracker.windowLocked(Scope{Kind: All}).samples
	percent := 100 * countShared(all, w.samples) / max(1, len(all))
	refuses := w.hasSucceeded && (ReplyCodes(f.Reply) != "" || f.Error == "timeout") // as opposed to being unreachable
	return percent >= majorPercent || (refuses && percent >= minorPercent)
}

// countShared returns the number of samples in a that are also in b.
func countShared(a, b []sample) (n int) {
	for _, s := range a {
		if slices.ContainsFunc(b, func(other sample) bool { return other.ID == s.ID }) {
			n++
		}
	}
	return n
}

// narrowScope returns the failing scope that best describes an episode of w, and its own episode. That scope has nearly all
// of the failures, and the fewest of the successes.
func (j *detector) narrowScope(w *window, episode []sample) (best *window, bestEpisode []sample) {
	best = w
	bestEpisode = episode
	example := commonestFailure(episode)
	failures := withoutSamples(episode, sample.isSuccess)
	if example.Local && len(failures) == len(episode) {
		return best, bestEpisode
	}
	successes := withoutSamples(w.samples, func(s sample) bool { return !s.isSuccess() })
	fewestSuccesses := len(successes)
	for _, kind := range kinds {
		scope, _ := example.scope(kind)
		candidate := j.tracker.windows[kind][scope]
		covered := withoutSamples(failures, func(s sample) bool { return !s.Failed.isIn(scope) })
		if candidate == nil || 100*len(covered) < coverPercent*len(failures) {
			continue
		}
		missed := withoutSamples(failures, func(s sample) bool { return s.Failed.isIn(scope) || s.Failed.cause() != example.cause() })
		if kind == Outside && len(missed) > 0 && !slices.ContainsFunc(successes, missed[0].precedes) {
			continue // internal mail fails in the same way, and is merely rare
		}
		if (kind == Domain || kind == Provider) && best.scope.Kind.isOrigin() && failsOnlyForOrigin(candidate, best, failures) {
			continue
		}
		sharedSuccesses := countShared(successes, candidate.samples)
		// People know a domain better than its MX hosts.
		better := sharedSuccesses < fewestSuccesses || (kind == Domain && best.scope.Kind == Provider)
		if found := j.findNewEpisode(candidate); found != nil && better {
			best = candidate
			bestEpisode = found
			fewestSuccesses = sharedSuccesses
		}
	}
	return best, bestEpisode
}

// failsOnlyForOrigin reports whether a destination has had other mail since an origin's failures began, and none of it has
// failed in the same way.
func failsOnlyForOrigin(destination, origin *window, failures []sample) bool {
	cause := commonestFailure(failures).cause()
	failsAlike := func(s sample) bool { return !s.isSuccess() && s.Failed.cause() == cause }
	first := failures[slices.IndexFunc(failures, failsAlike)]
	others := withoutSamples(destination.samples, func(s sample) bool { return s.precedes(first) || countShared([]sample{s}, origin.samples) > 0 })
	return len(others) > 0 && !slices.ContainsFunc(others, failsAlike)
}

// commonestFailure returns the latest failure with the commonest reply codes. The samples must include a failure.
func commonestFailure(samples []sample) (commonest *failedAttempt) {
	counts := map[string]int{}
	maxCount := 0
	for _, s := range samples {
		if s.isSuccess() {
			continue
		}
		key := s.Failed.cause()
		counts[key]++
		if counts[key] >= maxCount {
			maxCount = counts[key]
			commonest = s.Failed
		}
	}
	return commonest
}

// addIncident adds the incident for an episode of w.
func (j *detector) addIncident(w *window, episode []sample) {
	f := commonestFailure(episode)
	episode = episode[slices.IndexFunc(episode, func(s sample) bool { return !s.isSuccess() }):]
	in := Incident{
		Scope: w.scope, Failed: countFailures(episode), Total: len(episode), Since: episode[0].at(), Failure: f.Failure, Example: f.Mail,
		Last: lastFailureTime(episode), Critical: j.isCritical(w, withoutSamples(episode, sample.isSuccess)),
	}
	if countDistinct(episode, func(f *failedAttempt) string { return f.Application }) == 1 {
		in.Application = f.Application
	}
	if !f.Inbound && !f.Local && slices.Contains([]Kind{Application, Sender, Provider, Domain}, in.Kind) {
		j.compareWithRouter(&in, w, episode)
	}
	j.incidents = append(j.incidents, in)
	j.episodes = append(j.episodes, episode)
}

// compareWithRouter sets incident.Isolated if other mail of its router has got through meanwhile, and
// incident.Undecided if its scope is still a guess that further mail will soon confirm or correct.
func (j *detector) compareWithRouter(incident *Incident, w *window, episode []sample) {
	router := j.tracker.windows[Router][Scope{Kind: Router, Name: incident.Example.Router}]
	if router == nil {
		return
	}
	otherSuccesses := withoutSamples(router.samples, func(s sample) bool { return !s.isSuccess() || countShared([]sample{s}, w.samples) > 0 })
	if len(otherSuccesses) == 0 {
		return
	}
	lastSuccess := otherSuccesses[len(otherSuccesses)-1].at()
	incident.Isolated = lastSuccess.After(incident.Since)
	senders := countDistinct(episode, func(f *failedAttempt) string { return f.Sender })
	domains := countDistinct(episode, func(f *failedAttempt) string { return f.Domain })
	refusesAnySender := slices.ContainsFunc(episode, func(s sample) bool { return !s.isSuccess() && s.Failed.AnySender })
	if refusesAnySender && domains > 1 && incident.Kind.isOrigin() {
		return
	}
	if !incident.Isolated || (senders == 1 && domains == 1) {
		incident.Undecided = j.Now.Sub(incident.Since) < min(undecidedMessages*usualInterval(otherSuccesses), maxUndecidedPeriod)
	}
}

// usualInterval returns the mean time between samples, without the quiet periods. There must be a sample.
func usualInterval(samples []sample) time.Duration {
	var busy time.Duration
	for i := 1; i < len(samples); i++ {
		if gap := samples[i].at().Sub(samples[i-1].at()); gap < quietGap {
			busy += gap
		}
	}
	return busy / time.Duration(len(samples))
}
