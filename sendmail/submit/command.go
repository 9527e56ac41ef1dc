package submit

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"quorumta/mail"
	"quorumta/mail/submission"
)

// Invocation describes the sendmail command that created a message.
type Invocation struct {
	// Login and FullName identify the calling account.
	Login, FullName string
	// Arguments are the recipients on the command line if -t was given.
	Arguments []string
}

// applyListenerSettings adjusts the recipients and the generated From field as the node's EHLO reply requests.
func (t *transfer) applyListenerSettings(s *session, host string, total *Result) (err error) {
	settings := strings.Fields(s.extensions[submission.CommandKeyword])
	if len(t.m.QueueFile.Commands()) > 0 && !slices.Contains(settings, submission.QueueFileCommand) {
		return errors.New("the node takes the routing in a Postfix queue file only from root, on a Unix socket")
	}
	call := t.m.Invocation
	if call == nil {
		return nil
	}
	if slices.Contains(settings, submission.RemoveArguments) {
		arguments := map[string]bool{}
		for _, a := range call.Arguments {
			arguments[mail.Fold(a)] = true
		}
		t.remaining = slices.DeleteFunc(t.remaining, func(r recipient) bool {
			named := arguments[mail.Fold(r.original)]
			if named {
				total.Removed = append(total.Removed, r.original)
			}
			return named
		})
	}
	m := *t.m
	if slices.Contains(settings, submission.OwnSender) && m.From != "" {
		m.From = call.Login // the node replaces the envelope sender
	}
	if slices.Contains(settings, submission.FullName) && m.From != "" {
		m.Name = cmp.Or(m.Name, call.FullName)
	}
	if m.From != t.m.From || m.Name != t.m.Name {
		t.content, err = m.prepareContent(s.domain, host)
	}
	return err
}
