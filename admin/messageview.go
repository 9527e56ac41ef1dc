package admin

import (
	"context"
	"slices"
	"strings"
	"time"

	"quorumta/admin/api"
	"quorumta/mail"
	"quorumta/queue/search"
	"quorumta/queue/state"
	"quorumta/queue/summary"
)

// Every message and every history passes through view on its way to a caller.

// messageView returns a message as the caller sees it. A caller who is limited to applications sees neither the blind copies nor
// the journal report that the relay has added.
func (s *messageReader) messageView(ctx context.Context, history []state.Record, queued *state.Message) search.View {
	return search.NewView(history, queued, callerScope(ctx) != nil)
}

// presentMessage converts the view of the queued message stored to its API form.
func presentMessage(v *search.View, stored *state.Message, now time.Time) api.Message {
	out := ToAPIMessage(v.Message, now)
	for n := range uint32(len(stored.Recipients)) {
		if index, visible := v.Index(n); visible {
			out.Recipients[index].Index = n
		}
	}
	return out
}

// mentionsCopy reports whether text names a blind copy of a message.
func (s *messageReader) mentionsCopy(ctx context.Context, id mail.MessageID, text string) (bool, error) {
	if !strings.Contains(text, "@") {
		return false, nil
	}
	_, history, err := s.queue.Show(ctx, id)
	if err != nil {
		return false, err
	}
	visible := map[string]bool{}
	for _, address := range summary.Names(s.messageView(ctx, history, nil).History) {
		visible[address] = true
	}
	text = strings.ToLower(text)
	return slices.ContainsFunc(summary.Names(history), func(address string) bool {
		return !visible[address] && strings.Contains(text, strings.ToLower(address))
	}), nil
}
