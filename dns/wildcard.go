package dns

import (
	"crypto/rand"
	"strings"
)

// IsFromWildcard reports whether name has its records only from a wildcard. lookup returns the records of a name in a form
// that does not include that name, or "" if there are none.
//
// A random sibling reveals the wildcard. A random child tells it from a name that has the same records itself,
// because a wildcard does not apply below an existing name (section 2.2.1).
//
// An unsigned response does not show whether it was synthesized from a wildcard record (RFC 4592).
func IsFromWildcard(name string, lookup func(name string) (string, error)) (bool, error) {
	_, parent, _ := strings.Cut(name, ".")
	if !strings.Contains(strings.TrimSuffix(parent, "."), ".") { // a registered domain exists
		return false, nil
	}
	label := strings.ToLower(rand.Text()[:12])
	synthesized, err := lookup(label + "." + parent)
	if err != nil || synthesized == "" {
		return false, err
	}
	for _, other := range []string{name, label + "." + name} {
		if got, err := lookup(other); err != nil || got != synthesized {
			return false, err
		}
	}
	return true, nil
}
