package policy

import (
	"fmt"
	"slices"
	"strings"

	"quorumta/internal/textutil"
)

// suggestionPrefix introduces the name that a hint proposes instead of an unknown one.
const suggestionPrefix = "; did you mean "

// nameHint returns a hint for the unknown dotted name path, such as the closest known name or the members of its
// group. roots lists the usable first components. standalone reports that the name is the whole expression. suggests
// is true if the hint proposes a specific name.
func nameHint(path, known, roots []string, standalone bool) (hint string, suggests bool) {
	name := strings.Join(path[:min(nameDepth(path[0]), len(path))], ".")
	group := path[0]
	if suggestion := suggestGroup(path, known, roots); suggestion != "" {
		return suggestionPrefix + suggestion + "?", true
	}
	nearest := ""
	// Suggest only a name that is at most two edits away.
	distance := 3
	var members []string
	for _, k := range known {
		if len(path) > 1 && !strings.Contains(k, ".") {
			continue
		}
		if d := textutil.EditDistance(name, k); d < distance {
			nearest = k
			distance = d
		}
		if member, ok := strings.CutPrefix(k, group+"."); ok {
			members = append(members, quoteName(member))
		}
	}
	nearestGroup, member, hasGroup := strings.Cut(nearest, ".")
	switch {
	case hasGroup:
		return suggestionPrefix + nearestGroup + "." + quoteName(member) + "?", true
	case nearest != "":
		return suggestionPrefix + nearest + "?", true
	case len(path) > 1 && (group == "parts" || group == "fields"):
		return "; " + group + " is a list: test its items with " + group + ".exists(x, CONDITION)", false
	case group == "env":
		return "; this environment variable is not set", false
	case len(members) > 0:
		return "; " + group + " has only: " + strings.Join(members, ", "), false
	case slices.Contains([]string{"nets", "lists", "lookups", "filters", "rates"}, group):
		return "; the configuration defines no " + group, false
	case len(path) > 1:
		return fmt.Sprintf("; if you meant a string, quote it: %q", strings.Join(path, ".")), false
	case standalone:
		return "; available names: " + strings.Join(roots, ", "), false
	}
	return fmt.Sprintf("; available names: %s; if you meant a string, quote it: %q", strings.Join(roots, ", "), name), false
}

// suggestGroup returns the corrected name if path lacks its group (office for nets.office) or uses another
// program's name for the group. Otherwise it returns "".
func suggestGroup(path, known, roots []string) string {
	if other := groupSynonyms[path[0]]; other != "" && slices.Contains(roots, other) {
		return strings.Join(append([]string{other}, path[1:]...), ".")
	}
	if len(path) == 1 {
		for _, k := range known {
			if group, member, ok := strings.Cut(k, "."); ok && member == path[0] && slices.Contains(roots, group) {
				return group + "." + quoteName(member)
			}
		}
	}
	return ""
}

// groupSynonyms maps other programs' names for groups to ours.
var groupSynonyms = map[string]string{
	"recipient": "rcpt", "from": "sender", "mail_from": "sender", "rcpt_to": "rcpt", "net": "nets", "list": "lists", "lookup": "lookups", "tables": "lookups",
}

// dashHint returns advice to use backticks if path is the start of a known name with a dash, since group.a-b
// parses as a subtraction. Otherwise it returns "".
func dashHint(path, known []string) string {
	if len(path) == 2 {
		for _, k := range known {
			if strings.HasPrefix(k, path[0]+"."+path[1]+"-") {
				return "enclose a name that contains a dash in backticks: " + path[0] + "." + quoteName(k[len(path[0])+1:])
			}
		}
	}
	return ""
}

// describeCallError describes the error in calling function on the name path, or returns "" if it finds none.
func describeCallError(path []string, function string, arguments int, known []string) string {
	name := strings.Join(append(slices.Clone(path), quoteName(function)), ".")
	switch {
	case path[0] == "dns":
		return "unknown function " + name + "; the only dns function is dns.takes_mail(DOMAIN)"
	case len(path) == 1 && path[0] == "lookups":
		return "to query a table, write " + name + ".find(KEY)"
	case len(path) == 1 && (path[0] == "nets" || path[0] == "lists"):
		return "to test membership in " + name + ", write VALUE in " + name
	case len(path) == 2 && path[0] == "lookups" && function != "find" && function != "get":
		return "tables have no function " + function + "; use find(KEY) to include fallback keys such as the domain, or get(KEY) for an exact match"
	case arguments == 0 && slices.Contains(known, name):
		return name + " is a variable, not a function: remove the ()"
	}
	return ""
}

// quoteName puts the first component of name in backticks if it contains a dash, as expressions require.
func quoteName(name string) string {
	name, rest, more := strings.Cut(name, ".")
	if strings.Contains(name, "-") {
		name = "`" + name + "`"
	}
	if more {
		return name + "." + rest
	}
	return name
}

// nameDepth returns the number of components in the names of a group. For example, filters.spam.score has three.
func nameDepth(group string) int {
	if group == "filters" || group == "rates" {
		return 3
	}
	return 2
}
