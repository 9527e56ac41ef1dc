package intake

import (
	"slices"

	"quorumta/mail"
)

// recipientKey identifies duplicate recipients.
type recipientKey struct {
	mail.Address
	notify mail.Notify
}

// dedupRecipients removes repeated recipients from an envelope, as Postfix and Exim do. Domains are
// normalized, but local parts are case-sensitive (RFC 5321, section 2.4). Recipients with different NOTIFY
// values are distinct. removed lists the removed indexes in ascending order.
func dedupRecipients(e mail.Envelope) (deduplicated mail.Envelope, removed []uint32) {
	if len(e.Recipients) < 2 {
		return e, nil
	}
	known := make(map[recipientKey]bool, len(e.Recipients))
	isDuplicate := func(r mail.Recipient) bool {
		a := r.Address
		if !a.IsASCII() {
			if name, err := a.HostName(); err == nil {
				a.Domain = name
			}
		}
		key := recipientKey{a, r.Notify}
		if known[key] {
			return true
		}
		known[key] = true
		return false
	}
	unique := e.Recipients
	for i, r := range e.Recipients {
		duplicate := isDuplicate(r)
		if duplicate && removed == nil {
			unique = slices.Clone(e.Recipients[:i]) // the caller's slice is not changed
		}
		if duplicate {
			removed = append(removed, uint32(i))
		} else if removed != nil {
			unique = append(unique, r)
		}
	}
	e.Recipients = unique
	return e, removed
}
