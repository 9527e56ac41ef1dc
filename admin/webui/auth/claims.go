package auth

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// claims are the OpenID claims about a user.
type claims map[string]any

const emailClaim = "email"

// verifiedClaims say whether the provider has verified the address. Entra ID sends only the second, which means that
// the user's tenant owns the address's domain.
var verifiedClaims = []string{"email_verified", "xms_edov"}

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
		for _, item := range value {
			if text, ok := item.(string); ok {
				all = append(all, text)
			}
		}
	case map[string]any:
		all = slices.Sorted(maps.Keys(value))
	}
	return slices.DeleteFunc(all, func(text string) bool { return text == "" })
}

// isIncomplete reports whether the name claim, the groups claim or the email address's verification status is
// missing.
func (c claims) isIncomplete(name, groups string) bool {
	return c.text(name) == "" || c.find(groups) == nil || (c.text(emailClaim) != "" && c.verification() == nil)
}

// add copies the claims that c lacks from more. It uses a verification status only together with the address that it
// refers to.
func (c claims) add(more claims) {
	for _, name := range verifiedClaims {
		switch own := c.text(emailClaim); {
		case own == "":
			delete(c, name)
		case own != more.text(emailClaim):
			delete(more, name)
		}
	}
	for name, v := range more {
		if c[name] == nil {
			c[name] = v
		}
	}
}

// verification returns the claim that says whether the address is verified, or nil if there is none.
func (c claims) verification() any {
	for _, name := range verifiedClaims {
		if c[name] != nil {
			return c[name]
		}
	}
	return nil
}

// isVerified reports whether the provider says that it has verified the address.
func (c claims) isVerified() bool { return isTrue(c.verification()) }

// isTrue reports whether a claim is true. Some providers send a string or a number.
func isTrue(value any) bool {
	return slices.Contains([]string{"true", "1", "yes"}, strings.ToLower(fmt.Sprint(value)))
}

// omitsGroups reports whether the provider has left out the groups because there are too many. Entra ID then only refers
// to them (OpenID Connect Core 1.0, section 5.6.2).
func (c claims) omitsGroups(groups string) bool {
	return c.find(groups) == nil && (c.find("_claim_names."+groups) != nil || (groups == defaultGroupClaim && isTrue(c["hasgroups"])))
}

// groups returns the groups in a claim. Keycloak sends paths, so a top-level group also counts without its slash.
func (c claims) groups(name string) []string {
	all := c.list(name)
	for _, path := range all {
		if group, ok := strings.CutPrefix(path, "/"); ok && group != "" && !strings.Contains(group, "/") {
			all = append(all, group)
		}
	}
	return all
}
