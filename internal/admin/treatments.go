package admin

import (
	"context"

	"quorumta/internal/admin/api"
	"quorumta/mail"
	"quorumta/queue"
	"quorumta/queue/event"
)

// treatment is what a rule has said, in its JSON form. What comes from strangers in its
// texts is marked for expressions, and not for people.
func treatment(t *event.Treatment) api.Treatment {
	out := api.Treatment{Rule: t.Rule, HeadersAdd: t.Handling.Add, HeadersRemove: t.Handling.Remove, Hold: t.Hold}
	for _, v := range t.Handling.Vars {
		if out.Vars == nil {
			out.Vars = map[string]string{}
		}
		out.Vars[v.Name] = mail.Unmarked(v.Text)
	}
	return out
}

// treatments are those of a message that was accepted for the recipients in to.
func treatments(list []event.Treatment, to []string) []api.Treatment {
	var all []api.Treatment
	for i := range list {
		one := treatment(&list[i])
		for _, n := range list[i].Recipients {
			one.To = append(one.To, address(to, n))
		}
		all = append(all, one)
	}
	return all
}

// release lets recipients go whom a rule holds.
func (s *Server) release(ctx context.Context, act queue.Act, id mail.MessageID, to []string, by string) (*api.Done, error) {
	if act != queue.ActRelease {
		return nil, invalid("recipients can be specified only for release, not for %q", act)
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
