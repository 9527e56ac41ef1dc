package queuecmd

import (
	"maps"
	"slices"
	"strings"

	"quorumta/admin/api"
	"quorumta/mail"
	"quorumta/policy/applications"
)

// senderList is the senders key of an entry.
type senderList struct {
	// items is sorted, and empty only if isUnrestricted is set: some mail has had a sender that no item can allow.
	items          []string
	isUnrestricted bool
	// hasDomains is set if an item is a whole domain.
	hasDomains bool
}

// allowedSenders returns the shortest list that allows the past senders of rows, and the next ones of a generated
// series. hostnames is api.ClientList.Hostnames.
func allowedSenders(rows []*api.MailClient, hostnames []string) senderList {
	addresses := map[string]bool{}
	domains := map[string]bool{}
	for _, c := range rows {
		if c.Relay.HasMalformedAuthor {
			return senderList{isUnrestricted: true}
		}
		for _, s := range c.Senders {
			switch {
			case s.Domain != "":
				domains[mail.Fold(s.Domain)] = true
			case s.Address == "<>": // it is always allowed
			case isSenderItem(s.Address):
				addresses[mail.Fold(s.Address)] = true
			default:
				domains[mail.Fold(s.Address[strings.LastIndexByte(s.Address, '@')+1:])] = true
			}
		}
	}
	for _, p := range extractSenderPatterns(addresses) {
		domains[mail.Fold(p.domain)] = true
	}
	items := map[string]bool{}
	for domain := range domains {
		if !strings.Contains(domain, ".") { // it would be taken for a local part
			domain = "@" + domain
		}
		if !isSenderItem(domain) {
			return senderList{isUnrestricted: true}
		}
		items[domain] = true
	}
	for address := range addresses {
		local, domain, _ := strings.CutLast(address, "@")
		switch {
		case domains[domain]:
		case !isHostname(hostnames, domain):
			items[address] = true
		case strings.ContainsAny(local, `.@"`):
			items[local+"@"] = true
		default:
			items[local] = true
		}
	}
	if len(items) == 0 {
		items["<>"] = true
	}
	return senderList{items: slices.Sorted(maps.Keys(items)), hasDomains: len(domains) > 0}
}

// isSenderItem reports whether text is valid in senders, and stands for itself.
func isSenderItem(text string) bool {
	return isLiteral(text) && !strings.Contains(text, "*") && new(applications.Senders).Add(text) == nil
}
