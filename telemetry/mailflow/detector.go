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
	// The scope of an incident is undecided for as long as patienceMessages other messages usually take to arrive, but
	// at most for maxPatience.
	patienceMessages = 8
	maxPatience      = 15 * time.Minute
	// A pause of quietGap, such as a night, says nothing about how soon the next message arrives.
	quietGap = 2 * maxPatience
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

// Context is what the caller of Incidents knows. Its functions must not use the Record.
type Context struct {
	Now time.Time
	// IsOpen reports whether a scope has an alert.
	IsOpen func(Scope) bool
	// Sites holds the next hops that have an alert, in the forms of Failure.Site.
	Sites map[string]bool
	// IsQueued reports whether mail for a domain may still be queued.
	IsQueued func(domain string) bool
}

// Incidents returns the open incidents that continue, followed by new ones for the failures that those do not
// explain. Failures that an alert covers never start another incident, even after that alert has ended.
func (r *Record) Incidents(c Context) []Incident {
	r.mu.Lock()
	defer r.mu.Unlock()
	j := judge{Context: c, record: r}
	var troubled, candidates []*window
	for _, kind := range kinds {
		first := len(troubled)
		for _, w := range r.windows[kind] {
			w.expire(c.Now)
			if w.failures > 0 && c.Now.Sub(lastFailure(w.samples)) <= incidentTTL {
				troubled = append(troubled, w)
			}
		}
		slices.SortFunc(troubled[first:], func(a, b *window) int { return compareScopes(a.scope, b.scope) })
	}
	for _, w := range troubled {
		if w.failures < minMessages {
			continue
		}
		if !c.IsOpen(w.scope) {
			candidates = append(candidates, w)
		} else if episode := j.findEpisode(j.currentSamples(w), isStillFailing); episode != nil {
			j.report(w, episode)
		}
	}
	for _, w := range troubled {
		j.markReported(w)
	}
	for _, w := range candidates {
		if episode := j.findNewEpisode(w); episode != nil {
			j.report(j.narrow(w, episode))
		}
	}
	return j.found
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

// Unrepaired returns the last result of each router and provider, if that is a failure that may still apply.
func (r *Record) Unrepaired(c Context) (last []Result) {
	r.mu.Lock()
	defer r.mu.Unlock()
	j := judge{Context: c, record: r}
	for _, kind := range []Kind{Router, Provider} {
		for _, w := range r.windows[kind] {
			if w.failures == 0 || w.scope.Inbound {
				continue
			}
			samples := j.currentSamples(w)
			if len(samples) == 0 {
				continue
			}
			if f := samples[len(samples)-1].Failed; f != nil && (f.Queued || c.Now.Sub(f.Seen) <= recentPeriod) {
				last = append(last, Result{Mail: f.Mail, Failure: new(f.Failure)})
			}
		}
	}
	return last
}

// judge is one call of Incidents, which holds the record's mutex.
type judge struct {
	Context
	record *Record
	found  []Incident
	// episodes holds the samples of each incident in found.
	episodes [][]sample
}

// isExplained reports whether a failure in w belongs to one of the incidents found so far.
func (j *judge) isExplained(w *window, f *failed) bool {
	for i := range j.found {
		if f.isIn(j.found[i].Scope) && !failsSeparately(w.scope, f, j.episodes[i]) {
			return true
		}
	}
	return false
}

// isExplainedByHop reports whether a failure in w belongs to the alert about its next hop.
func (j *judge) isExplainedByHop(w *window, f *failed) bool {
	if !j.Sites[f.Site] {
		return false
	}
	all := j.record.windowLocked(Scope{Kind: All}).samples
	atHop := without(all, func(s sample) bool { return s.isSuccess() || s.Failed.Site != f.Site })
	return len(atHop) == 0 || !failsSeparately(w.scope, f, atHop)
}

// failsSeparately reports whether f shows that an application, client or sender has a problem of its own amid an
// episode: none of its mail has the episode's cause, and no other mail has that of f.
func failsSeparately(scope Scope, f *failed, episode []sample) bool {
	if !scope.Kind.isOrigin() {
		return false
	}
	common := commonestFailure(episode).cause()
	own := f.cause()
	if own == common {
		return false
	}
	sameProvider := false
	senders := map[string]bool{}
	for _, s := range without(episode, sample.isSuccess) {
		cause := s.Failed.cause()
		inScope := s.Failed.isIn(scope)
		if (cause == common && inScope) || (cause == own && !inScope) {
			return false
		}
		if cause == common {
			sameProvider = sameProvider || s.Failed.Provider == f.Provider
			senders[s.Failed.Sender] = true
		}
	}
	// Each provider has its own reply to a fault that affects all senders, such as a blocked address.
	return sameProvider || len(senders) == 1
}

// markReported marks the failures that an alert covers.
func (j *judge) markReported(w *window) {
	for i := range w.samples {
		s := &w.samples[i]
		if s.isSuccess() || s.Reported {
			continue
		}
		if j.isExplainedByHop(w, s.Failed) || j.isExplained(w, s.Failed) {
			j.record.version++
			s.Reported = true
			s.version = j.record.version
			w.version = j.record.version
		}
	}
}

// currentSamples returns a window's samples without the deferrals of mail that has left the queue by another way,
// and without the refusals of an untrusted client since which the real sender has succeeded.
func (j *judge) currentSamples(w *window) []sample {
	var lastSuccess int64
	for _, s := range w.samples {
		if s.isSuccess() {
			lastSuccess = s.AtMicros
		}
	}
	return without(w.samples, func(s sample) bool {
		f := s.Failed
		if f == nil {
			return false
		}
		// Queued mail is retried within incidentTTL. After that, it is other mail that waits for the domain.
		age := j.Now.Sub(f.Seen)
		gone := f.Queued && age > recentPeriod && (age > incidentTTL || !j.IsQueued(f.Domain))
		return gone || (f.Untrusted && !f.Local && s.AtMicros < lastSuccess)
	})
}

// findEpisode returns the latest samples if they satisfy isFailing, and otherwise nil.
func (j *judge) findEpisode(samples []sample, isFailing func([]sample) bool) []sample {
	if episode := j.sinceRecovery(samples); isFailing(episode) {
		return episode
	}
	if recent := without(samples, func(s sample) bool { return j.Now.Sub(s.at()) > recentPeriod }); isFailing(recent) {
		return recent
	}
	return nil
}

// sinceRecovery returns the samples from the first failure after the last recovery. That is a run of successes or,
// if mail is rare, a single success on a path that was failing.
func (j *judge) sinceRecovery(samples []sample) []sample {
	start := 0
	run := 0
	for i, s := range samples {
		if !s.isSuccess() {
			run = 0
			continue
		}
		run++
		next := j.Now
		if i+1 < len(samples) {
			next = samples[i+1].at()
		}
		wasFailing := func(old sample) bool { return !old.isSuccess() && old.Path == s.Path }
		repaired := next.Sub(s.at()) >= recentPeriod && slices.ContainsFunc(samples[start:i], wasFailing)
		outweighed := 2*countFailures(samples[start:i]) < i+1-start
		if run >= recoveryRun || repaired || outweighed {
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
	recipients := countDistinct(samples, func(f *failed) uint32 { return f.Recipient })
	messages := countMessages(samples)
	switch f := commonestFailure(samples); {
	case recipients >= minFailures:
		return recipients >= massFailures || messages >= minMessages
	case f.Inbound && strings.HasPrefix(f.Reply, "4"): // a client's retries look like new messages
		return false
	case IsNamed(f.Application):
		return messages >= minFailures
	}
	return messages >= repeatedMessages
}

// countMessages returns the number of messages that have failed.
func countMessages(samples []sample) int {
	return countDistinct(samples, func(f *failed) uint32 { return f.Message })
}

// countDistinct returns the number of values that an attribute has among the failures.
func countDistinct[T comparable](samples []sample, attribute func(*failed) T) int {
	values := map[T]bool{}
	for _, s := range samples {
		if !s.isSuccess() {
			values[attribute(s.Failed)] = true
		}
	}
	return len(values)
}

// findNewEpisode is findEpisode for a scope without an alert. It ignores the failures that are already explained.
func (j *judge) findNewEpisode(w *window) []sample {
	samples := without(j.currentSamples(w), func(s sample) bool {
		return !s.isSuccess() && (s.Reported || j.isExplained(w, s.Failed))
	})
	episode := j.findEpisode(samples, isMostlyFailing)
	if episode == nil || !j.matters(w, samples, episode) {
		return nil
	}
	return episode
}

// matters reports whether an episode, which ends the given samples of w, is worth a new incident.
func (j *judge) matters(w *window, samples, episode []sample) bool {
	f := commonestFailure(episode)
	switch kind := w.scope.Kind; {
	case f.Local && f.Inbound && kind != All && f.Seen.Sub(episode[0].at()) < recentPeriod/2:
		return false // a brief failure that other clients have outlived
	case kind == Domain || kind == Provider:
		return j.isMajor(w, f) || (w.worked && !f.Queued && isSteady(episode))
	case f.Provider != "" && countDistinct(episode, func(f *failed) string { return f.Provider }) == 1:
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
func (j *judge) isMajor(w *window, f *failed) bool {
	all := j.record.windowLocked(Scope{Kind: All}).samples
	percent := 100 * countShared(all, w.samples) / max(1, len(all))
	refuses := w.worked && (ReplyCodes(f.Reply) != "" || f.Error == "timeout") // as opposed to being unreachable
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

// narrow returns the failing scope that best describes an episode of w, and its own episode. That scope has nearly all
// of the failures, and the fewest of the successes.
func (j *judge) narrow(w *window, episode []sample) (best *window, bestEpisode []sample) {
	best = w
	bestEpisode = episode
	example := commonestFailure(episode)
	failures := without(episode, sample.isSuccess)
	if example.Local && len(failures) == len(episode) {
		return best, bestEpisode
	}
	successes := without(w.samples, func(s sample) bool { return !s.isSuccess() })
	fewest := len(successes)
	for _, kind := range kinds {
		scope, _ := example.scope(kind)
		other := j.record.windows[kind][scope]
		covered := without(failures, func(s sample) bool { return !s.Failed.isIn(scope) })
		if other == nil || 100*len(covered) < coverPercent*len(failures) {
			continue
		}
		missed := without(failures, func(s sample) bool { return s.Failed.isIn(scope) || s.Failed.cause() != example.cause() })
		if kind == Outside && len(missed) > 0 && !slices.ContainsFunc(successes, missed[0].precedes) {
			continue // internal mail fails in the same way, and is merely rare
		}
		if (kind == Domain || kind == Provider) && best.scope.Kind.isOrigin() && singlesOut(other, best, failures) {
			continue
		}
		shared := countShared(successes, other.samples)
		// People know a domain better than its MX hosts.
		better := shared < fewest || (kind == Domain && best.scope.Kind == Provider)
		if found := j.findNewEpisode(other); found != nil && better {
			best = other
			bestEpisode = found
			fewest = shared
		}
	}
	return best, bestEpisode
}

// singlesOut reports whether a destination has had other mail since an origin's failures began, and none of it has
// failed in the same way.
func singlesOut(destination, origin *window, failures []sample) bool {
	cause := commonestFailure(failures).cause()
	failsAlike := func(s sample) bool { return !s.isSuccess() && s.Failed.cause() == cause }
	first := failures[slices.IndexFunc(failures, failsAlike)]
	others := without(destination.samples, func(s sample) bool { return s.precedes(first) || countShared([]sample{s}, origin.samples) > 0 })
	return len(others) > 0 && !slices.ContainsFunc(others, failsAlike)
}

// commonestFailure returns the latest failure with the commonest reply codes. The samples must include a failure.
func commonestFailure(samples []sample) (commonest *failed) {
	counts := map[string]int{}
	most := 0
	for _, s := range samples {
		if s.isSuccess() {
			continue
		}
		key := s.Failed.cause()
		counts[key]++
		if counts[key] >= most {
			most = counts[key]
			commonest = s.Failed
		}
	}
	return commonest
}

// report adds the incident for an episode of w.
func (j *judge) report(w *window, episode []sample) {
	f := commonestFailure(episode)
	episode = episode[slices.IndexFunc(episode, func(s sample) bool { return !s.isSuccess() }):]
	in := Incident{
		Scope: w.scope, Failed: countFailures(episode), Total: len(episode), Since: episode[0].at(), Failure: f.Failure, Example: f.Mail,
		Last: lastFailure(episode), Critical: j.isCritical(w, without(episode, sample.isSuccess)),
	}
	if countDistinct(episode, func(f *failed) string { return f.Application }) == 1 {
		in.Application = f.Application
	}
	if !f.Inbound && !f.Local && slices.Contains([]Kind{Application, Sender, Provider, Domain}, in.Kind) {
		j.compare(&in, w, episode)
	}
	j.found = append(j.found, in)
	j.episodes = append(j.episodes, episode)
}

// compare sets the fields of an incident in w that follow from the other mail of its router.
func (j *judge) compare(in *Incident, w *window, episode []sample) {
	router := j.record.windows[Router][Scope{Kind: Router, Name: in.Example.Router}]
	if router == nil {
		return
	}
	others := without(router.samples, func(s sample) bool { return !s.isSuccess() || countShared([]sample{s}, w.samples) > 0 })
	if len(others) == 0 {
		return
	}
	last := others[len(others)-1].at()
	in.Isolated = last.After(in.Since)
	senders := countDistinct(episode, func(f *failed) string { return f.Sender })
	domains := countDistinct(episode, func(f *failed) string { return f.Domain })
	probed := slices.ContainsFunc(episode, func(s sample) bool { return !s.isSuccess() && s.Failed.AnySender })
	if probed && domains > 1 && in.Kind.isOrigin() {
		return
	}
	if !in.Isolated || (senders == 1 && domains == 1) {
		in.Undecided = j.Now.Sub(in.Since) < min(patienceMessages*usualInterval(others), maxPatience)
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
