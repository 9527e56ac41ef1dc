package access

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// claims are what a provider says of somebody.
type claims map[string]any

const emailClaim, verifiedClaim = "email", "email_verified"

// find finds a claim by its name, or by its path below others, as in "realm_access.roles". Names
// may have points themselves.
func (c claims) find(name string) any {
	if v, ok := c[name]; ok {
		return v
	}
	for i, r := range name {
		if inner, ok := c[name[:i]].(map[string]any); ok && r == '.' {
			if v := claims(inner).find(name[i+1:]); v != nil {
				return v
			}
		}
	}
	return nil
}

// text is a claim that is one text.
func (c claims) text(name string) string {
	text, _ := c.find(name).(string)
	return strings.TrimSpace(text)
}

// list is a claim with groups. Providers tell them as a list, as one text with commas, or as the
// names in an object.
func (c claims) list(name string) (all []string) {
	switch said := c.find(name).(type) {
	case string:
		all = append(all, said)
		for part := range strings.SplitSeq(said, ",") {
			all = append(all, strings.TrimSpace(part))
		}
	case []any:
		for _, one := range said {
			if text, ok := one.(string); ok {
				all = append(all, text)
			}
		}
	case map[string]any:
		all = slices.Sorted(maps.Keys(said))
	}
	return slices.DeleteFunc(all, func(text string) bool { return text == "" })
}

// lacks reports whether one has to ask for more, to know name and groups of somebody.
func (c claims) lacks(name, groups string) bool {
	return c.text(name) == "" || c.find(groups) == nil || c.text(emailClaim) != "" && c[verifiedClaim] == nil
}

// add takes what is new. Whether an address is verified is said of that address alone.
func (c claims) add(more claims) {
	if own := c.text(emailClaim); own != "" && own != more.text(emailClaim) {
		delete(more, verifiedClaim)
	}
	for name, v := range more {
		if _, known := c[name]; !known {
			c[name] = v
		}
	}
}

// verified reports whether the provider vouches for the address: not where it says that it does
// not. Some say so as a text or a number.
func (c claims) verified() bool {
	said, ok := c[verifiedClaim]
	return !ok || slices.Contains([]string{"true", "1", "yes"}, strings.ToLower(fmt.Sprint(said)))
}
