package webui

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"quorumta/internal/admin/api"
	"quorumta/mail"
)

// Two people may act at once. A form has the time at which it was made, and what somebody has changed
// since is left alone, and named.

// seenNow is that field of a form.
func seenNow() field { return field{Name: "seen", Value: time.Now().UTC().Format(time.RFC3339Nano)} }

// seenAt is when the form was made that is sent; false for one that does not say.
func seenAt(v *visit) (time.Time, bool) {
	seen, err := time.Parse(time.RFC3339Nano, v.PostForm.Get("seen"))
	return seen, err == nil
}

// decisions are the events by which somebody decides what becomes of a message.
var decisions = []string{"held", "released", "rerouted", "edited", "removed", "bounced"}

// changedSince fails where somebody has decided about a message since the form was made, or nobody
// can tell.
func changedSince(ctx context.Context, v *visit, id mail.MessageID) error {
	seen, ok := seenAt(v)
	if !ok {
		return nil
	}
	show, err := v.api.Show(ctx, api.ShowRequest{ID: id})
	if err != nil {
		return err
	}
	for _, e := range slices.Backward(show.History) {
		if e.At.After(seen) && slices.Contains(decisions, e.Event) {
			return fmt.Errorf("%s by %s after you opened the form", e.Event, e.By)
		}
	}
	return nil
}

// orderedSince is an order about the same mail that was given since the form was made; nil for none.
func (s *Server) orderedSince(v *visit, o ordered) *api.Order {
	seen, ok := seenAt(v)
	if !ok {
		return nil
	}
	for _, sites := range s.everywhere(v, o.name) {
		if sites == nil {
			continue
		}
		for i := range sites.Orders {
			other := &sites.Orders[i]
			same := other.Subject == o.subject || o.subject == "site" && other.Subject == "domain"
			if same && strings.EqualFold(other.Name, o.name) && other.At.After(seen) {
				return other
			}
		}
	}
	return nil
}
