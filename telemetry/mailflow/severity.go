package mailflow

import (
	"slices"
	"strings"
	"time"
)

// IsNamedApplication reports whether a rule or an API key has named an application, as opposed to its login or address.
func IsNamedApplication(application string) bool {
	return application != "" && !strings.Contains(application, ":")
}

// isCritical reports whether the failures of an incident in w need somebody to act at once.
func (j *detector) isCritical(w *window, failures []sample) bool {
	f := commonestFailure(failures)
	switch kind := w.scope.Kind; {
	case f.Local || j.stopsApplication(f):
		return true
	case len(failures) < minFailures:
		return false
	case kind == Domain || kind == Provider:
		return hasSeveralSenders(failures) && j.isMajor(w, f)
	case kind.isOrigin():
		return hasSeveralSenders(failures)
	}
	// A relay may have only one sender. No mistake in a message makes several domains refuse it before they see it.
	independentOfMessage := !f.Inbound && f.Error != "content" && f.Error != "sender"
	domains := countDistinct(failures, func(f *failedAttempt) string { return f.Domain })
	return hasSeveralSenders(failures) || (independentOfMessage && domains >= minMessages && j.tracker.hasSucceededLocked(&f.Mail, Sender))
}

// hasSeveralSenders reports whether the failures are more than those of one sender and a stray one.
func hasSeveralSenders(failures []sample) bool {
	counts := map[string]int{}
	maxCount := 0
	for _, s := range failures {
		counts[s.Failed.Sender]++
		maxCount = max(maxCount, counts[s.Failed.Sender])
	}
	return len(failures)-maxCount > 1
}

// stopsApplication reports whether f belongs to a named application that fails as a whole.
// A rule can also name the mail of a group of people, so a few failures of one of several senders do not suffice.
func (j *detector) stopsApplication(f *failedAttempt) bool {
	application := j.tracker.findLocked(&f.Mail, Application)
	if !IsNamedApplication(f.Application) || application == nil {
		return false
	}
	episode := j.findEpisode(j.currentSamples(application), isStillFailing)
	if episode == nil {
		return false
	}
	if !application.hasSucceeded { // a few failures are usual while it is being set up
		return !f.Inbound && countMessages(episode) >= repeatedMessages
	}
	sender := j.tracker.findLocked(&f.Mail, Sender)
	return sender == nil || countShared(application.samples, sender.samples) == len(application.samples) || countMessages(episode) >= massFailures
}

// RejectsOnlyOneSender reports whether all that a next hop has refused since a time is the content of a few messages of one
// person. destinations holds the hop's names, in the forms of Failure.Destination.
func (r *Tracker) RejectsOnlyOneSender(destinations []string, since time.Time) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	all := r.findLocked(&Mail{}, All)
	if all == nil {
		return false
	}
	failures := withoutSamples(all.samples, func(s sample) bool {
		return s.isSuccess() || s.Failed.LastFailedAt.Before(since) || !slices.Contains(destinations, s.Failed.Destination)
	})
	for _, s := range failures {
		f := s.Failed
		if f.Sender != failures[0].Failed.Sender || IsNamedApplication(f.Application) || f.Error != "content" || !strings.HasPrefix(f.Reply, "5") {
			return false
		}
	}
	return len(failures) > 0 && countMessages(failures) < massFailures
}
