package mail

import (
	"fmt"
	"slices"
	"strings"
)

// Destinations is a set of recipients. Each item is a result of ParseDestination: a domain, a domain after a dot for its
// subdomains, or an address, which includes its +tags.
type Destinations []string

// ParseDestination validates and normalizes an item of Destinations. It also accepts *.DOMAIN and @DOMAIN.
func ParseDestination(text string) (string, error) {
	item := strings.TrimPrefix(strings.TrimSpace(text), "@")
	prefix := ""
	if parent, ok := strings.CutPrefix(strings.TrimPrefix(item, "*"), "."); ok {
		prefix = "."
		item = parent
	}
	item = Fold(item)
	address := item
	if prefix != "" || !strings.Contains(item, "@") {
		address = "user@" + item
	}
	if a, err := ParseAddress(address); err != nil || a.HasEmbeddedDestination() || strings.ContainsAny(item, "*[") {
		return "", fmt.Errorf("%q is not a valid domain or address", text)
	}
	return prefix + item, nil
}

// Contains reports whether mail for a is certain to stay within d.
func (d Destinations) Contains(a Address) bool {
	return !a.HasEmbeddedDestination() && a.Domain != "" && d.covers(Fold(a.String()))
}

// Intersect returns the recipients that are in both d and other.
func (d Destinations) Intersect(other Destinations) (both Destinations) {
	for _, item := range slices.Concat(d, other) {
		if d.covers(item) && other.covers(item) && !slices.Contains(both, item) {
			both = append(both, item)
		}
	}
	return both
}

// covers reports whether d includes all recipients of an item.
func (d Destinations) covers(item string) bool {
	domain := item[strings.LastIndexByte(item, '@')+1:]
	mailbox := item
	if base, _, tagged := strings.Cut(item, "+"); tagged {
		mailbox = base + "@" + domain
	}
	return slices.ContainsFunc(d, func(x string) bool {
		return x == item || x == mailbox || x == domain || (strings.HasPrefix(x, ".") && strings.HasSuffix(domain, x))
	})
}

// RoutingCharacters make a next hop forward user%host@ours, "user@host"@ours and host!user@ours to user@host.
const RoutingCharacters = "%@!"

// HasEmbeddedDestination reports whether a next hop may find another destination in the local part of a.
func (a Address) HasEmbeddedDestination() bool {
	return strings.ContainsAny(a.Local, RoutingCharacters)
}
