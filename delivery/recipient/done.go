package recipient

import (
	"strings"

	"quorumta/mail"
	"quorumta/policy"
	"quorumta/queue/event"
)

// doneAddresses returns the addresses in the message's policy.DoneVar, or nil if there are none.
func doneAddresses(a *event.Accepted) map[recipientKey]bool {
	for i := range a.PolicyActions {
		list := a.PolicyActions[i].Handling.Vars.Get(policy.DoneVar)
		if list == "" {
			continue
		}
		done := map[recipientKey]bool{}
		for text := range strings.SplitSeq(list, "\t") {
			if address, err := mail.ParseAddress(text); err == nil {
				done[newRecipientKey(address, "")] = true
			}
		}
		return done
	}
	return nil
}
