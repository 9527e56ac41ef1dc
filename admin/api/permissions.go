package api

import (
	"cmp"
	"maps"
	"slices"
	"strings"
)

// Permissions is what an authenticated user may do. The zero value permits nothing.
type Permissions struct {
	// Role is the stored value of the role that the user has for the whole cluster, or "".
	Role string
	// View and Operate name the applications for whose mail the user is a viewer or an operator, in addition.
	View, Operate []string
	// Allowed maps a privilege to those applications in Operate for which the user has it.
	Allowed map[string][]string
}

// LimitedTo returns the permissions of a viewer or operator who is limited to some applications. Any other
// stored role yields no permissions.
func LimitedTo(role string, applications []string) Permissions {
	switch RoleName(role) {
	case "viewer":
		return Permissions{View: applications}
	case "operator":
		return Permissions{Operate: applications}
	}
	return Permissions{}
}

// HasRole reports whether the user has at least the given stored role for the whole cluster.
func (p Permissions) HasRole(role string) bool {
	rank := func(stored string) int {
		return slices.IndexFunc(roles, func(r roleNames) bool { return r.stored == stored })
	}
	return rank(role) >= 0 && rank(p.Role) >= rank(role)
}

// Applications returns the sorted applications for which View and Operate give the user at least the stored
// role.
func (p Permissions) Applications(role string) []string {
	var all []string
	switch RoleName(role) {
	case "viewer":
		all = slices.Concat(p.View, p.Operate)
	case "operator":
		all = slices.Clone(p.Operate)
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// IsZero reports whether p permits nothing.
func (p Permissions) IsZero() bool { return p.Role == "" && len(p.View)+len(p.Operate) == 0 }

// Describe returns the permissions in words, such as "viewer; operator of shop", or "none".
func (p Permissions) Describe() string {
	var parts []string
	if p.Role != "" {
		parts = append(parts, RoleName(p.Role))
	}
	if operator := StoredRole("operator"); len(p.Operate) > 0 && !p.HasRole(operator) {
		parts = append(parts, "operator of "+strings.Join(p.Applications(operator), ", "))
		for _, privilege := range slices.Sorted(maps.Keys(p.Allowed)) {
			parts = append(parts, privilege+" for "+strings.Join(p.Allowed[privilege], ", "))
		}
	}
	if viewer := StoredRole("viewer"); len(p.View) > 0 && !p.HasRole(viewer) {
		parts = append(parts, "viewer of "+strings.Join(Permissions{View: p.View}.Applications(viewer), ", "))
	}
	return cmp.Or(strings.Join(parts, "; "), "none")
}
