package admin

import (
	"context"

	"quorumta/internal/admin/api"
	"quorumta/mail"
	"quorumta/queue"
	"quorumta/queue/event"
)

// toAPIPolicyAction converts a per-recipient policy action to its API form. It strips the taint markers from
// variables, since only expressions need them.
func toAPIPolicyAction(t *event.Treatment) api.PolicyAction {
	out := api.PolicyAction{Rule: t.Rule, HeadersAdd: t.Handling.Add, HeadersRemove: t.Handling.Remove, Hold: t.Hold}
	for _, v := range t.Handling.Vars {
		if out.Vars == nil {
			out.Vars = map[string]string{}
		}
		out.Vars[v.Name] = mail.Unmarked(v.Text)
	}
	return out
}

// toAPIPolicyActions converts a message's per-recipient policy actions to their API form. to lists the recipients
// by index.
func toAPIPolicyActions(list []event.Treatment, to []string) []api.PolicyAction {
	var all []api.PolicyAction
	for i := range list {
		one := toAPIPolicyAction(&list[i])
		for _, n := range list[i].Recipients {
			one.To = append(one.To, recipientAddress(to, n))
		}
		all = append(all, one)
	}
	return all
}

// releaseRecipients releases individual recipients that a policy rule has put on hold.
func (s *Server) releaseRecipients(ctx context.Context, action queue.Act, id mail.MessageID, to []string, by string) (*api.Done, error) {
	if action != queue.ActRelease {
		return nil, invalid("recipients can be specified only for the action \"release\", not for %q", action)
	}
	var list []mail.Address
	for _, text := range to {
		a, err := mail.ParseAddress(text)
		if err != nil {
			return nil, invalid("%q: %v", text, err)
		}
		list = append(list, a)
	}
	if _, err := s.queue.ReleaseRecipients(ctx, id, list, by); err != nil {
		return nil, err
	}
	return &api.Done{Count: 1}, nil
}
