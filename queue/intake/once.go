package intake

import (
	"slices"

	"quorumta/mail"
)

// named is what makes two recipients of a client the same.
type named struct {
	mail.Address
	notify mail.Notify
}

// once removes recipients from an envelope that are named twice, as clients do that name one
// for To and again for Cc. Postfix and Exim remove them as well. Domains may be spelt
// differently; the case of a local-part counts (RFC 5321, section 2.4). A recipient stays
// twice if different reports are wanted for it. gone are the indexes of those removed,
// ascending.
func once(e mail.Envelope) (left mail.Envelope, gone []uint32) {
	if len(e.Recipients) < 2 {
		return e, nil
	}
	known := make(map[named]bool, len(e.Recipients))
	again := func(r mail.Recipient) bool {
		a := r.Address
		if !a.ASCII() {
			if name, err := a.HostName(); err == nil {
				a.Domain = name
			}
		}
		who := named{a, r.Notify}
		if known[who] {
			return true
		}
		known[who] = true
		return false
	}
	rest := e.Recipients
	for i, r := range e.Recipients {
		twice := again(r)
		if twice && gone == nil {
			rest = slices.Clone(e.Recipients[:i]) // the caller's slice is not changed
		}
		if twice {
			gone = append(gone, uint32(i))
		} else if gone != nil {
			rest = append(rest, r)
		}
	}
	e.Recipients = rest
	return e, gone
}
