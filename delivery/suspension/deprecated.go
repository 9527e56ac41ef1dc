package suspension

import (
	"slices"

	"quorumta/delivery/site"
	"quorumta/mail"
	"quorumta/queue/event"
)

// Heed calls HeedClassified for each reply that differs from the one before, as a reply to RCPT.
//
// Deprecated: Use [Watcher.HeedClassified].
func (w *Watcher) Heed(s *site.Site, replies ...mail.Reply) {
	for _, r := range slices.Compact(slices.Clone(replies)) {
		w.HeedClassified(s, r, s.Classify(event.ErrorRecipient, r))
	}
}
