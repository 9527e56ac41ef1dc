package admin

import (
	"context"
	"slices"
	"strings"

	"quorumta/admin/api"
	"quorumta/mail"
	"quorumta/queue"
	"quorumta/queue/event"
)

// toAPIPolicyAction converts a per-recipient policy action to its API form. It strips the taint markers from
// variables, since only expressions need them. If the subject of a is not recorded, it hides an added one too.
func toAPIPolicyAction(a *event.Accepted, t *event.PolicyAction) api.PolicyAction {
	out := api.PolicyAction{Rule: t.Rule, HeadersRemove: t.Handling.Remove, Hold: t.Hold}
	for _, line := range t.Handling.Add {
		if name, _, _ := strings.Cut(line, ":"); a.Subject == "" && strings.EqualFold(strings.TrimSpace(name), "Subject") {
			line = name + ": [subject]"
		}
		out.HeadersAdd = append(out.HeadersAdd, line)
	}
	for _, v := range t.Handling.Vars {
		if out.Vars == nil {
			out.Vars = map[string]string{}
		}
		out.Vars[v.Name] = mail.Untaint(v.Text)
	}
	return out
}

// toAPIPolicyActions converts a message's per-recipient policy actions to their API form. to lists the recipients
// by index.
func toAPIPolicyActions(a *event.Accepted, to []string) []api.PolicyAction {
	var all []api.PolicyAction
	list := a.PolicyActions
	for i := range list {
		action := toAPIPolicyAction(a, &list[i])
		for _, n := range list[i].Recipients {
			action.To = append(action.To, recipientAddress(to, n))
		}
		all = append(all, action)
	}
	return all
}

// releaseRecipients releases individual recipients that are on hold.
func (s *messageEditor) releaseRecipients(ctx context.Context, c queue.Change, id mail.MessageID, to []string) (*api.Result, error) {
	if c.Action != queue.ActionRelease {
		return nil, invalidArgumentf("recipients can be specified only for the action \"release\", not for %q", c.Action)
	}
	var list []mail.Address
	for _, text := range to {
		a, err := mail.ParseAddress(text)
		if err != nil {
			return nil, invalidArgumentf("%q: %v", text, err)
		}
		list = append(list, a)
	}
	m, err := s.queue.QueuedMessage(ctx, id)
	if err != nil {
		return nil, err
	}
	held, err := queue.HeldRecipients(m, list, callerScope(ctx) != nil)
	if err == nil && !c.DryRun {
		_, err = s.queue.ReleaseRecipients(ctx, id, list, c.By, c.Reason)
	}
	if err != nil {
		return nil, err
	}
	slices.Sort(held)
	t := s.newResultBuilder(ctx, c.DryRun)
	t.add(queue.Effect{ID: id, Message: m, Recipients: held})
	return s.resultWithWaitReasons(ctx, t), nil
}
