package webui

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"quorumta/admin/api"
	"quorumta/mail"
)

// Two operators may act at the same time. Each form therefore records when it was opened, and anything that
// has changed since then is reported instead of overwritten.

// formOpenedAt returns when the submitted form was opened, or false if it does not say.
func formOpenedAt(v *pageRequest) (time.Time, bool) {
	openedAt, err := time.Parse(time.RFC3339Nano, v.PostForm.Get("seen"))
	return openedAt, err == nil
}

// operatorEvents are the events with which an operator decides the fate of a message.
var operatorEvents = []string{"held", "released", "rerouted", "edited", "removed", "bounced"}

// checkUnchanged returns an error if an operator has acted on the message since the form was opened, or if its
// history cannot be read.
func checkUnchanged(ctx context.Context, v *pageRequest, id mail.MessageID) error {
	openedAt, ok := formOpenedAt(v)
	if !ok {
		return nil
	}
	show, err := v.api.Call(api.WithoutAudit(ctx), api.ProcQueueShow, api.ShowRequest{ID: id})
	if err != nil {
		return err
	}
	for _, e := range slices.Backward(show.History) {
		if e.At.After(openedAt) && slices.Contains(operatorEvents, e.Event) {
			return fmt.Errorf("the message was changed after you opened the form (%s by %s)", e.Event, e.By)
		}
	}
	return nil
}

// conflictingSuspension returns a suspension of the same mail that was created since the form was opened, or nil.
func (s *Server) conflictingSuspension(v *pageRequest, o suspensionTarget) *api.SiteSuspension {
	openedAt, ok := formOpenedAt(v)
	if !ok {
		return nil
	}
	for _, sites := range s.querySites(v, o.name) {
		if sites == nil {
			continue
		}
		for i := range sites.Suspensions {
			other := &sites.Suspensions[i]
			same := other.Subject == o.subject || (o.subject == "site" && other.Subject == "domain")
			if same && strings.EqualFold(other.Name, o.name) && other.At.After(openedAt) {
				return other
			}
		}
	}
	return nil
}
