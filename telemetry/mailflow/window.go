package mailflow

import (
	"cmp"
	"hash/crc32"
	"slices"
	"strings"
	"time"

	"quorumta/mail"
)

// windowSize is the number of results that a scope retains.
const windowSize = 50

// sample is the latest result of one message for one recipient domain.
type sample struct {
	// ID is a hash of the message and the domain, and Path one of the sender and the domain.
	ID   uint32 `json:"id"`
	Path uint32 `json:"path"`
	// AtMicros is the Unix time of the first attempt.
	AtMicros int64 `json:"at"`
	// Failed is nil for a success. It is never modified.
	Failed *failedAttempt `json:"failed,omitempty"`
	// Reported is set once an alert has covered the failure.
	Reported bool `json:"reported,omitempty"`

	// version is that of the Tracker after the last change.
	version int64
}

// failedAttempt describes the last attempt of a sample that has not succeeded.
type failedAttempt struct {
	Failure
	Mail
	// Message and Recipient are hashes.
	Message      uint32    `json:"message"`
	Recipient    uint32    `json:"recipient"`
	LastFailedAt time.Time `json:"seen"`
}

// cause returns a text that is equal for similar failures.
func (f *failedAttempt) cause() string { return f.Error + ReplyCodes(f.Reply) }

// hash returns a checksum of two strings that is the same on all nodes.
func hash(a, b string) uint32 { return crc32.ChecksumIEEE([]byte(a + "\x00" + b)) }

// newSample converts a result.
func newSample(result *Result, now time.Time) sample {
	s := sample{ID: hash(result.Message, result.Domain), Path: hash(result.Sender, result.Domain)}
	s.AtMicros = min(cmp.Or(result.FirstTried, now).UnixMicro(), now.UnixMicro())
	if result.Failure == nil {
		return s
	}
	f := &failedAttempt{Failure: *result.Failure, Mail: result.Mail, Message: hash(result.Message, ""), LastFailedAt: now.Round(0)}
	f.Recipient = hash(mail.Fold(result.To.String()), "")
	if f.Local || result.To.IsNull() { // the failure cannot be about the recipient
		f.Recipient = f.Message
	}
	for _, text := range []*string{&f.Application, &f.Sender, &f.Domain, &f.Provider} {
		*text = strings.Clone(*text) // it may point into a message
	}
	s.Failed = f
	return s
}

// at returns the time of the first attempt.
func (s sample) at() time.Time { return time.UnixMicro(s.AtMicros) }

// isSuccess reports whether the mail got through.
func (s sample) isSuccess() bool { return s.Failed == nil }

// precedes reports whether s sorts before other.
func (s sample) precedes(other sample) bool {
	return s.AtMicros < other.AtMicros || (s.AtMicros == other.AtMicros && s.ID < other.ID)
}

// supersedes reports whether s has news about the same mail as old. A success is final.
func (s sample) supersedes(old sample) bool {
	switch {
	case old.isSuccess():
		return false
	case s.isSuccess():
		return true
	case s.Failed.LastFailedAt.Equal(old.Failed.LastFailedAt):
		return s.Reported && !old.Reported
	}
	return s.Failed.LastFailedAt.After(old.Failed.LastFailedAt)
}

// window holds the latest results of a scope. The Tracker's mutex guards it.
type window struct {
	scope Scope
	// samples is in the order of first attempts, and failures counts those that have not succeeded.
	samples  []sample
	failures int
	// hasSucceeded is set if the scope has ever had a success.
	hasSucceeded bool
	// version is that of the Tracker after the last change, and cleanVersion after the last that found no failures.
	version, cleanVersion int64
}

// add inserts or updates a sample, unless it is outdated. A full window drops its oldest sample. version is the
// Tracker's version after this change.
func (w *window) add(s sample, version int64) {
	w.hasSucceeded = w.hasSucceeded || s.isSuccess()
	if i := slices.IndexFunc(w.samples, func(old sample) bool { return old.ID == s.ID }); i >= 0 {
		if !s.supersedes(w.samples[i]) {
			return
		}
		if old := w.samples[i]; old.Reported && !s.isSuccess() && s.Failed.cause() == old.Failed.cause() {
			s.Reported = true
		}
		s.AtMicros = min(s.AtMicros, w.samples[i].AtMicros)
		w.samples = slices.Delete(w.samples, i, i+1)
	}
	i := len(w.samples)
	for i > 0 && s.precedes(w.samples[i-1]) { // most samples belong at the end
		i--
	}
	if len(w.samples) == windowSize {
		if i == 0 {
			return
		}
		w.samples = slices.Delete(w.samples, 0, 1)
		i--
	}
	s.version = version
	w.samples = slices.Insert(w.samples, i, s)
	w.version = version
	if w.failures == 0 {
		w.cleanVersion = version
	}
	if w.failures > 0 || !s.isSuccess() {
		w.failures = countFailures(w.samples)
	}
}

// changes returns the samples that another node needs, given its cursor.
func (w *window) changes(cursor int64) []sample {
	// Without the successes, a new process would take the retries of old mail for most of the traffic.
	isBaseline := cursor == 0 && w.scope.Kind == All
	if isBaseline || (w.failures > 0 && w.cleanVersion > cursor) {
		return slices.Clone(w.samples) // including the successes that were left out below
	}
	changed := withoutSamples(w.samples, func(s sample) bool { return s.version <= cursor })
	if w.failures == 0 && w.cleanVersion == w.version {
		return changed[max(0, len(changed)-recoveryRun):]
	}
	return changed
}

// expire removes the failures that nothing has confirmed for failureTTL, and the results from a clock that was ahead.
func (w *window) expire(now time.Time) {
	if n := len(w.samples); n == 0 || (w.failures == 0 && w.samples[n-1].at().Before(now)) {
		return
	}
	w.samples = slices.DeleteFunc(w.samples, func(s sample) bool {
		return s.at().Sub(now) > recentPeriod || (!s.isSuccess() && now.Sub(s.Failed.LastFailedAt) > failureTTL)
	})
	w.failures = countFailures(w.samples)
}

// countFailures returns the number of samples that have not succeeded.
func countFailures(samples []sample) (n int) {
	for i := range samples {
		if !samples[i].isSuccess() {
			n++
		}
	}
	return n
}

// lastFailureTime returns the time of the latest failed attempt.
func lastFailureTime(samples []sample) (last time.Time) {
	for _, s := range samples {
		if !s.isSuccess() && s.Failed.LastFailedAt.After(last) {
			last = s.Failed.LastFailedAt
		}
	}
	return last
}

// withoutSamples returns a copy of the samples that lacks those that match.
func withoutSamples(samples []sample, match func(sample) bool) []sample {
	return slices.DeleteFunc(slices.Clone(samples), match)
}
