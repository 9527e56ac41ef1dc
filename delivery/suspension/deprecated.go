package suspension

import (
	"quorumta/delivery/site"
	"quorumta/mail"
	"quorumta/queue/event"
)

// Heed applies adaptive throttling to replies, each classified as a reply to RCPT. It skips leading zero replies
// and consecutive duplicates, and stops at the first reply that matches one of the operator's patterns.
//
// Deprecated: Use [Watcher.HeedClassified].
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
