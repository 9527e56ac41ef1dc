package conditioncheck

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"quorumta/internal/config"
	"quorumta/mail"
)

// maxEntryWarnings limits the entries of one list that get a warning of their own.
const maxEntryWarnings = 5

// routerListUses returns the operands that settings other than expressions test against each named list.
func routerListUses(f *config.File) map[string][]operand {
	uses := map[string][]operand{}
	for i := range f.Routers {
		if mx := f.Routers[i].MX; mx != nil {
			for _, name := range slices.Concat(mx.MXDomains, mx.MXFailDomains, mx.FailDeferDomains) {
				uses[name] = append(uses[name], variable("rcpt.domain"))
			}
		}
	}
	return uses
}

// listFindings returns the entries of inline lists that none of the operands in uses can match.
func listFindings(f *config.File, uses map[string][]operand) (all []finding) {
	for _, name := range slices.Sorted(maps.Keys(f.Lists)) {
		var found []finding
		for i, entry := range f.Lists[name].List {
			if message := entryProblem(strings.TrimSpace(entry), uses[name]); message != "" {
				found = append(found, finding{fmt.Sprintf("lists.%s[%d]", name, i), fmt.Sprintf("lists.%s: %q %s", name, entry, message)})
			}
		}
		if more := len(found) - maxEntryWarnings; more > 0 {
			found = found[:maxEntryWarnings]
			found[maxEntryWarnings-1].message += fmt.Sprintf(" (the list has %d more such entries)", more)
		}
		all = append(all, found...)
	}
	return all
}

// entryProblem explains why an entry matches none of the operands that are tested against its list, or returns "".
func entryProblem(entry string, operands []operand) string {
	if !hasWord(entry) || mail.SyntaxProblem(entry) != "" { // config.File.Warnings reports the latter
		return ""
	}
	only := func(is func(operand) bool) bool {
		return len(operands) > 0 && every(operands, is)
	}
	hasKind := func(k kind) func(operand) bool { return func(o operand) bool { return o.kind() == k } }
	tested := variable("sender")
	if len(operands) > 0 && operands[0].kind() != kindOther {
		tested = operands[0]
	}
	rest, isSubtree := strings.CutPrefix(strings.TrimPrefix(entry, "*"), ".")
	if !isSubtree {
		rest = entry
	}
	local, domain, hasAt := strings.Cut(rest, "@")
	isPattern := strings.HasPrefix(local, "*") || strings.HasSuffix(local, "*") || strings.Contains(domain, "*") || (!hasAt && strings.Contains(local, "*"))
	switch {
	case only(hasKind(kindExtension)) && strings.Contains(entry, "."):
		return fmt.Sprintf("never matches, because an extension is what follows the last dot; write %q", entry[strings.LastIndexByte(entry, '.')+1:])
	case isPattern && (hasAt || only(func(o operand) bool { return o.kind() != kindOther })):
		if tested.isDomainName() && local == "*" && hasAt {
			return fmt.Sprintf(`never matches, because the only wildcard in a list is a leading "*."; write %q`, domain)
		}
		return `never matches, because the only wildcard in a list is a leading "*."; remove it, and let the condition also test ` + wildcardSpelling(tested, entry)
	case isSubtree:
	case only(hasKind(kindAddress)) && (local == "" || (hasAt && domain == "")):
		return wholeAddresses + wildcardSpelling(tested, entry)
	case only(hasKind(kindAddress)) && !hasAt && strings.Contains(entry, "."):
		return wholeAddresses + wildcardSpelling(tested, "@"+entry) + ", or keep it and test the list against " + tested.part("domain") + " too"
	case only(hasKind(kindDomain)) && hasAt && local != "":
		return "never matches, because the list is tested only against domains; test it against " + tested.address() + " too"
	case only(hasKind(kindLocal)) && hasAt && local != "":
		return "never matches, because the list is tested only against local parts; test it against " + tested.address() + " too"
	}
	return ""
}

// wholeAddresses explains why an entry that is only a part of an address is never found.
const wholeAddresses = "never matches, because the list is tested only against whole addresses; remove it, and let the condition also test "
