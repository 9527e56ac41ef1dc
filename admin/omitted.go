package admin

import (
	"quorumta/admin/api"
	"quorumta/queue/event"
	"quorumta/queue/search/syntax"
)

// toAPIOmitted converts the rejected, discarded and suppressed recipients of a message to their API form.
func toAPIOmitted(all []event.OmittedRecipient) (list []api.OmittedRecipient) {
	for _, x := range all {
		state := "rejected"
		switch {
		case x.Reply != "":
		case x.Rule == event.SuppressionRule:
			state = syntax.Suppressed
		default:
			state = syntax.Discarded
		}
		list = append(list, api.OmittedRecipient{Address: x.Address, State: state, Rule: x.Rule, Reply: x.Reply})
	}
	return list
}
