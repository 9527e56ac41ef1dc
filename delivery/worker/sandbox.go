package worker

import (
	"quorumta/delivery/recipient"
	"quorumta/delivery/transport"
	"quorumta/mail"
)

// enforceSandbox keeps the last steps of a delivery from leading out of the message's sandbox. It undoes a transport's
// rewrite of a recipient to an address outside, and asks the next hop to send no DSN to a sender outside.
func (a *Attempt) enforceSandbox(m *transport.Message) {
	sandbox := recipient.SandboxOf(a.pool.rules.Load().Router, a.Message)
	if sandbox == nil {
		return
	}
	sender := a.Envelope().From // a rewritten return path may lead back to it
	mayNotify := sender.IsNull() || sandbox.Allows(sender)
	for i, n := range a.recipients {
		r := &m.Recipients[i]
		*r = recipient.ConfineRewrite(sandbox, a.Message.Recipients[n].Recipient, *r)
		if !mayNotify {
			r.Notify = mail.NotifyNever
		}
	}
}
