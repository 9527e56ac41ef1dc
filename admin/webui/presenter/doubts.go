package presenter

import (
	"slices"

	"quorumta/admin/api"
)

// describeDoubts returns the cause that the doubts of some search results share, or else a general one.
func describeDoubts(results []api.Found) string {
	cause := results[0].Doubt
	if slices.ContainsFunc(results, func(m api.Found) bool { return m.Doubt != cause }) {
		cause = ""
	}
	return cause.Describe()
}

// addDoubts says in the headline that a recipient may have a copy that no delivery accounts for, and why.
func (m *Message) addDoubts(recipients *recipientStates) {
	for _, kind := range []struct {
		applies  func(*recipientState) bool
		headline string
		detail   string
	}{
		{func(r *recipientState) bool { return r.MayBeDuplicate }, "Possible duplicate", " may have received it twice"},
		{func(r *recipientState) bool { return r.MayBeDelivered }, "It may have been delivered", " may have received it"},
	} {
		list := recipients.where(kind.applies)
		if len(list) == 0 {
			continue
		}
		m.Headline = NewLine(m.Headline, ". ", kind.headline, ": ", list[0].Doubt.Describe())
		m.Detail = NewLine(listAddresses(list), kind.detail, ". ", m.Detail)
	}
}
