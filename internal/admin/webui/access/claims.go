package access

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// claims are the OpenID claims about a user.
type claims map[string]any

const emailClaim, verifiedClaim = "email", "email_verified"

// find returns a claim by name or by a dotted path such as "realm_access.roles". Names may themselves contain
// dots.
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

// text returns a string claim, trimmed, or "" if it is missing or not a string.
func (c claims) text(name string) string {
	text, _ := c.find(name).(string)
	return strings.TrimSpace(text)
}

// list returns the groups in a claim. Providers send them as an array, a comma-separated string or the keys of
// an object.
func (c claims) list(name string) (all []string) {
	switch value := c.find(name).(type) {
	case string:
		all = append(all, value)
		for part := range strings.SplitSeq(value, ",") {
			all = append(all, strings.TrimSpace(part))
		}
	case []any:
		for _, one := range value {
			if text, ok := one.(string); ok {
				all = append(all, text)
			}
		}
	case map[string]any:
		all = slices.Sorted(maps.Keys(value))
	}
	return slices.DeleteFunc(all, func(text string) bool { return text == "" })
}

// incomplete reports whether the name claim, the groups claim or the email address's verification status is
// missing.
func (c claims) incomplete(name, groups string) bool {
	return c.text(name) == "" || c.find(groups) == nil || c.text(emailClaim) != "" && c[verifiedClaim] == nil
}

// add copies the claims that c lacks from more. It ignores an email_verified claim that refers to a different
// address.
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

// verified reports whether the email address counts as verified, which it does if the claim is absent. Some
// providers send the claim as a string or number.
func (c claims) verified() bool {
	value, ok := c[verifiedClaim]
	return !ok || slices.Contains([]string{"true", "1", "yes"}, strings.ToLower(fmt.Sprint(value)))
}
