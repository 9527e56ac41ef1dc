package diagnose

import (
	"fmt"
	"slices"
	"strings"
)

// Name says what was probably meant by a name a.b.c that is not known: the nearest of
// those that are, or what its group has. roots are the first parts of those that can be
// used here; alone, the expression has nothing else.
func Name(path, known, roots []string, alone bool) string {
	name, group := strings.Join(path[:min(Depth(path[0]), len(path))], "."), path[0]
	if meant := grouped(path, known, roots); meant != "" {
		return "; did you mean " + meant + "?"
	}
	nearest, distance := "", 3
	var members []string
	for _, k := range known {
		if len(path) > 1 && !strings.Contains(k, ".") {
			continue
		}
		if d := Distance(name, k); d < distance {
			nearest, distance = k, d
		}
		if member, ok := strings.CutPrefix(k, group+"."); ok {
			members = append(members, Written(member))
		}
	}
	of, member, inside := strings.Cut(nearest, ".")
	switch {
	case inside:
		return "; did you mean " + of + "." + Written(member) + "?"
	case nearest != "":
		return "; did you mean " + nearest + "?"
	case len(path) > 1 && (group == "parts" || group == "fields"):
		return "; " + group + " is a list: test its items with " + group + ".exists(x, CONDITION)"
	case group == "env":
		return "; this environment variable is not set"
	case len(members) > 0:
		return "; " + group + " has only: " + strings.Join(members, ", ")
	case slices.Contains([]string{"nets", "lists", "lookups", "filters", "rates"}, group):
		return "; the configuration defines no " + group
	case len(path) > 1:
		return fmt.Sprintf("; if you meant a string, quote it: %q", strings.Join(path, "."))
	case alone:
		return "; available names: " + strings.Join(roots, ", ")
	}
	return fmt.Sprintf("; available names: %s; if you meant a string, quote it: %q", strings.Join(roots, ", "), name)
}

// grouped is a name that stands without its group, as office for nets.office, or whose
// group has another name elsewhere; "" where there is none like it.
func grouped(path, known, roots []string) string {
	if other := elsewhere[path[0]]; other != "" && slices.Contains(roots, other) {
		return strings.Join(append([]string{other}, path[1:]...), ".")
	}
	if len(path) == 1 {
		for _, k := range known {
			if group, member, ok := strings.Cut(k, "."); ok && member == path[0] && slices.Contains(roots, group) {
				return group + "." + Written(member)
			}
		}
	}
	return ""
}

// elsewhere are the names that other programs have for groups.
var elsewhere = map[string]string{"recipient": "rcpt", "from": "sender", "mail_from": "sender", "rcpt_to": "rcpt", "net": "nets", "list": "lists", "lookup": "lookups", "tables": "lookups"}

// Dash says that a name has to stand in backticks, as a-b in group.a-b, which subtracts;
// "" where no such name is known.
func Dash(path, known []string) string {
	if len(path) == 2 {
		for _, k := range known {
			if strings.HasPrefix(k, path[0]+"."+path[1]+"-") {
				return "enclose a name that contains a dash in backticks: " + path[0] + "." + Written(k[len(path[0])+1:])
			}
		}
	}
	return ""
}

// Call says what is wrong with a function that is called of a name, "" for nothing.
func Call(path []string, function string, arguments int, known []string) string {
	name := strings.Join(append(slices.Clone(path), Written(function)), ".")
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

// Written is a name as it stands behind a dot; it may have more parts.
func Written(name string) string {
	name, rest, more := strings.Cut(name, ".")
	if strings.Contains(name, "-") {
		name = "`" + name + "`"
	}
	if more {
		return name + "." + rest
	}
	return name
}

// Depth is how many parts the names of a group have: filters.spam.score has three.
func Depth(group string) int {
	if group == "filters" || group == "rates" {
		return 3
	}
	return 2
}
