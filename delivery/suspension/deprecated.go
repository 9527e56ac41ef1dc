package suspension

import (
	"time"

	"quorumta/delivery/limit"
	"quorumta/delivery/site"
	"quorumta/internal/policy/providers"
	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

// Heed applies adaptive throttling to replies, each classified as a reply to RCPT. It skips leading zero replies
// and consecutive duplicates, and stops at the first reply that matches one of the operator's patterns.
//
// Deprecated: Use [Watcher.ApplyThrottling].
func (w *Watcher) Heed(s *site.Site, replies ...mail.Reply) {
	var last mail.Reply
	for _, r := range replies {
		if r == last {
			continue
		}
		last = r
		if w.applyRulePattern(s, r) {
			return
		}
		w.applyProviderProfile(s, r, s.Classify(event.ErrorRecipient, r))
	}
}

// Lessons is the former name of ThrottlePrefix.
//
// Deprecated: Use [ThrottlePrefix].
const Lessons = ThrottlePrefix

// Lesson is the former name of Throttle.
//
// Deprecated: Use [Throttle].
type Lesson = Throttle

// Sort is the former name of Kind.
//
// Deprecated: Use [Throttle.Kind].
func (l *Throttle) Sort() string { return l.Kind() }

// Lessons is the former name of Throttles.
//
// Deprecated: Use [List.Throttles].
func (ls *List) Lessons(key string, now time.Time) []Throttle { return ls.Throttles(key, now) }

// None is the former name of IsEmpty.
//
// Deprecated: Use [List.IsEmpty].
func (ls *List) None() bool { return ls.IsEmpty() }

// By is the former name of SuspendedBy.
//
// Deprecated: Use [Watcher.SuspendedBy].
func (w *Watcher) By(m *state.Message, n uint32, s Site) (key string) {
	return w.SuspendedBy(m, n, s)
}

// Free is the former name of Unsuspended.
//
// Deprecated: Use [Watcher.Unsuspended].
func (w *Watcher) Free(m *state.Message, recipients []uint32) []uint32 {
	return w.Unsuspended(m, recipients)
}

// HeedClassified is the former name of ApplyThrottling.
//
// Deprecated: Use [Watcher.ApplyThrottling].
func (w *Watcher) HeedClassified(s *site.Site, r mail.Reply, c providers.Class) {
	w.ApplyThrottling(s, r, c)
}

// Learnt is the former name of Throttling.
//
// Deprecated: Use [Watcher.Throttling].
func (w *Watcher) Learnt(key string) (l limit.Throttling) { return w.Throttling(key) }

// Waits is the former name of IsSuspended.
//
// Deprecated: Use [Watcher.IsSuspended].
func (w *Watcher) Waits(s Site) bool { return w.IsSuspended(s) }
