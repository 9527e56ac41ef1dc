package rules

import "quorumta/mail"

// WithReplacements returns m with each recipient in replacements changed to the addresses there. Copies are left as they
// are. A recipient that thereby becomes a duplicate is dropped.
func (m Message) WithReplacements(replacements map[mail.Address][]mail.Address) Message {
	type key struct {
		address mail.Address
		notify  mail.Notify
	}
	var result Message
	newIndexes := make([][]uint32, len(m.Recipients))
	isReplacement := map[key]bool{} // by the recipients in result
	for i, r := range m.Recipients {
		addresses, replaced := replacements[r.Address]
		if !replaced || r.Copy {
			addresses = []mail.Address{r.Address}
			replaced = false
		}
		for _, a := range addresses {
			if earlier, present := isReplacement[key{a, r.Notify}]; present && (earlier || replaced) {
				continue
			}
			isReplacement[key{a, r.Notify}] = replaced
			newIndexes[i] = append(newIndexes[i], uint32(len(result.Recipients)))
			result.Recipients = append(result.Recipients, r.WithAddress(a))
		}
	}
	result.PolicyActions = reindexPolicyActions(m.PolicyActions, newIndexes)
	return result
}
