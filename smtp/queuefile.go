package smtp

import (
	"slices"
	"strings"

	gosmtp "github.com/emersion/go-smtp"

	"quorumta/mail"
	"quorumta/mail/submission"
	"quorumta/policy"
	"quorumta/queue/event"
	"quorumta/smtp/rules"
)

// queueFileRule is the rule name under which the history shows what a queue file has specified.
const queueFileRule = "Postfix queue file"

// handleQueueFileCommand handles the argument of submission.QueueFileCommand, and returns the reply.
func (t *transaction) handleQueueFileCommand(arg string) error {
	switch keyword, value, _ := strings.Cut(arg, " "); {
	case keyword == submission.QueueFileFilter && value != "":
		t.queueFile.Filter = value
	case keyword == submission.QueueFileDone && value != "" && len(t.queueFile.Done) < submission.MaxDone:
		t.queueFile.Done = append(t.queueFile.Done, value)
	default:
		return &gosmtp.SMTPError{Code: 501, EnhancedCode: gosmtp.EnhancedCode{5, 5, 4}, Message: "Invalid argument"}
	}
	return &gosmtp.SMTPError{Code: 250, EnhancedCode: gosmtp.EnhancedCode{2, 0, 0}, Message: "Ok"}
}

// applyQueueFile drops the copies that the former server has already sent, and stores for the routers what the queue file
// specifies. It runs after all rules, so that the file's filter takes precedence.
func (t *transaction) applyQueueFile() {
	var vars mail.Vars
	if t.queueFile.Filter != "" {
		vars = vars.With(policy.FilterVar, t.queueFile.Filter)
	}
	if len(t.queueFile.Done) > 0 {
		vars = vars.With(policy.DoneVar, strings.Join(t.queueFile.Done, "\t"))
	}
	if len(vars) == 0 {
		return
	}
	var sent []mail.Address
	for _, r := range t.envelope.Recipients {
		if r.Copy && slices.Contains(t.queueFile.Done, r.Address.String()) {
			sent = append(sent, r.Address)
		}
	}
	m := rules.Message{Recipients: t.envelope.Recipients, PolicyActions: t.actions.List}
	if len(sent) < len(m.Recipients) {
		m = m.WithRecipientChanges(sent, nil)
	}
	t.envelope.Recipients = m.Recipients
	t.actions.List = append(m.PolicyActions, event.PolicyAction{Rule: queueFileRule, Handling: mail.Handling{Vars: vars}})
}
