package outcome

import "time"

// A journal report that would fail is retried after half its age, within these limits.
const (
	minJournalRetry = 5 * time.Minute
	maxJournalRetry = 4 * time.Hour
)

// journalRule is the retry rule name shown for such a retry.
const journalRule = "(journal report)"

// IsRetainedJournal reports whether the recipient would have failed or expired, but was deferred because its message is a
// journal report.
func (v *Verdict) IsRetainedJournal() bool { return v.Rule == journalRule }

// keepJournal turns the failure or expiry of a journal report into a deferral. The archive has no other copy
// and no sender can resend it (PROTOCOL 53), so only an operator can remove it.
func (a *Attempt) keepJournal(v *Verdict, now time.Time) {
	if !a.Message.Accepted.Journal {
		return
	}
	v.ExpiresAt = time.Time{}
	if v.Outcome != Failed && !v.Expired {
		return
	}
	if v.Outcome == Failed {
		v.Outcome = Deferred
	}
	v.Expired = false
	v.Rule = journalRule
	v.Due = now.Add(min(max(now.Sub(a.Message.At)/2, minJournalRetry), maxJournalRetry))
}
