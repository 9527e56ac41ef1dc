package tablecheck

import (
	"fmt"
	"slices"
	"strings"

	"quorumta/internal/config"
	"quorumta/internal/policy"
	"quorumta/mail"
)

// foreignDomain stands for a domain that the configuration does not know.
const foreignDomain = "elsewhere.invalid"

// bareKey is an alias whose key is only a local part.
type bareKey struct {
	position
	local string
}

// isBareKey reports whether the normalized key of an alias is a local part. In virtual(5), a key with a dot and a
// placeholder as its value declares a domain.
func isBareKey(key, items string) bool {
	return shapeOf(key) == name && (!strings.Contains(key, ".") || strings.Contains(items, "@"))
}

// checkCapture warns if the router with this index applies an alias to a foreign address that a later router
// could deliver. A router with its own key says what it looks up, and is left alone.
func (c *checker) checkCapture(index int, alias bareKey) {
	routers := c.file.Routers
	r := &routers[index]
	p := policy.Partial{Env: c.file.Env(), Known: []string{"rcpt", "rcpt.domain"}, Facts: &policy.Facts{
		Rcpt: mail.Address{Local: alias.local, Domain: foreignDomain}, Fields: policy.Fields{Queries: policy.NewOfflineCache()},
	}}
	if canMatch, canFail := p.Condition(r.If); !canMatch || (canFail && mayTestRecipient(r.If)) || r.Redirect.Key != "" {
		return
	}
	isTakenEarlier := slices.ContainsFunc(routers[:index], func(earlier config.Router) bool {
		canMatch, canFail := p.Condition(earlier.If)
		return canMatch && endsRouting(&earlier) && (!canFail || mayTestRecipient(earlier.If))
	})
	isDeliverable := slices.ContainsFunc(routers[index+1:], func(later config.Router) bool {
		canMatch, _ := p.Condition(later.If)
		return canMatch && later.Redirect == nil && later.Copy == "" && later.Accept == ""
	})
	if isTakenEarlier || !isDeliverable {
		return
	}
	c.captures = append(c.captures, c.format(alias.position, fmt.Sprintf(
		"router %s applies keys without a domain to every domain, so it also takes mail for addresses such as %s@customer.example; "+
			`limit the router to your domains, as in if: rcpt.domain in ["example.com"], or write full addresses as keys`, r.Name, mail.Printable(alias.local))))
}

// mayTestRecipient reports whether a condition uses the recipient, or variables that rules may have derived from it.
func mayTestRecipient(condition string) bool {
	return strings.Contains(condition, "rcpt") || strings.Contains(condition, "vars")
}

// endsRouting reports whether a router whose condition matches normally keeps the recipient from later routers.
func endsRouting(r *config.Router) bool {
	switch {
	case r.More != nil && !*r.More:
		return true
	case r.Unseen || r.Copy != "":
		return false
	case r.Redirect != nil:
		return r.Redirect.Data != ""
	}
	// Hosts that are all looked up may yield nothing.
	return len(r.Hosts) == 0 || slices.ContainsFunc(slices.Concat(r.Hosts...), func(host string) bool { return !strings.Contains(host, "lookups.") })
}
