package admin

import (
	"quorumta/admin/api"
	"quorumta/queue/event"
)

// toAPIOmitted converts the rejected and discarded recipients of a message to their API form.
func toAPIOmitted(all []event.OmittedRecipient) (list []api.OmittedRecipient) {
	for _, x := range all {
		state := "rejected"
		if x.Reply == "" {
			state = "discarded"
		}
		list = append(list, api.OmittedRecipient{Address: x.Address, State: state, Rule: x.Rule, Reply: x.Reply})
	}
	return list
}
