package lint

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"quorumta/config"
	"quorumta/config/strict"
	"quorumta/mail"
)

// listUse is a test of an operand against a named list.
type listUse struct {
	operand
	role expressionRole
}

// routerListUses returns the tests that settings other than expressions make against each named list.
func routerListUses(f *config.File) map[string][]listUse {
	uses := map[string][]listUse{}
	for i := range f.Routers {
		if mx := f.Routers[i].MX; mx != nil {
			for _, name := range slices.Concat(mx.MXDomains, mx.MXFailDomains, mx.FailDeferDomains) {
				uses[name] = append(uses[name], listUse{variableOperand("rcpt.domain"), roleTuning})
			}
		}
	}
	return uses
}

// listFindings returns the entries of inline lists that none of the tests in uses can match.
func listFindings(f *config.File, uses map[string][]listUse) (all []strict.Finding) {
	for _, name := range slices.Sorted(maps.Keys(f.Lists)) {
		var operands []operand
		for _, use := range uses[name] {
			if !slices.Contains(operands, use.operand) {
				operands = append(operands, use.operand)
			}
		}
		affectsMail := slices.ContainsFunc(uses[name], func(use listUse) bool { return use.role != roleTuning })
		holdsNames := allSatisfy(operands, func(o operand) bool {
			return o.kind() != kindOther && o.kind() != kindFileName && o.kind() != kindLogin
		})
		for i, entry := range f.Lists[name].List {
			isDefect := affectsMail
			problem := entryProblem(strings.TrimSpace(entry), operands)
			if reason := mail.SyntaxProblem(entry); reason != "" && strings.TrimSpace(entry) != "<>" { // the null sender
				problem = "can never match an address, domain or name: " + reason
				isDefect = affectsMail && holdsNames && hasWord(entry) && !strings.HasPrefix(entry, "[") && !isNormalizedAway(entry)
			}
			if problem != "" {
				all = append(all, conditionFinding(f, entryPath("lists."+name, i), entry, fmt.Sprintf("lists.%s: %q %s", name, entry, problem), isDefect))
			}
		}
	}
	return all
}

// isNormalizedAway reports whether the comparison ignores what makes an entry malformed, such as a soft hyphen in a domain.
func isNormalizedAway(entry string) bool { return mail.SyntaxProblem(mail.Fold(entry)) == "" }

// entryProblem explains why an entry matches none of the operands that are tested against its list, or returns "".
func entryProblem(entry string, operands []operand) string {
	if !hasWord(entry) || mail.SyntaxProblem(entry) != "" { // listFindings reports the latter
		return ""
	}
	allOperands := func(is func(operand) bool) bool {
		return len(operands) > 0 && allSatisfy(operands, is)
	}
	hasKind := func(k operandKind) func(operand) bool { return func(o operand) bool { return o.kind() == k } }
	tested := variableOperand("sender")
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
	case allOperands(hasKind(kindExtension)) && strings.Contains(entry, "."):
		return fmt.Sprintf("never matches, because an extension is what follows the last dot; write %q", entry[strings.LastIndexByte(entry, '.')+1:])
	case isPattern && (hasAt || allOperands(func(o operand) bool { return o.kind() != kindOther })):
		if tested.isDomainName() && local == "*" && hasAt {
			return fmt.Sprintf(`never matches, because the only wildcard in a list is a leading "*."; write %q`, domain)
		}
		return `never matches, because the only wildcard in a list is a leading "*."; remove it, and let the condition also test ` + wildcardCorrection(tested, entry)
	case isSubtree:
		// A leading "*." or "." is the wildcard that lists support.
	case allOperands(hasKind(kindAddress)) && (local == "" || (hasAt && domain == "")):
		return wholeAddressesMessage + wildcardCorrection(tested, entry)
	case allOperands(hasKind(kindAddress)) && !hasAt && strings.Contains(entry, "."):
		return wholeAddressesMessage + wildcardCorrection(tested, "@"+entry) +
			", or keep it and test the list against " + tested.partVariable("domain") + " too"
	case allOperands(hasKind(kindDomain)) && hasAt && local != "":
		return "never matches, because the list is tested only against domains; test it against " + tested.addressVariable() + " too"
	case allOperands(hasKind(kindLocal)) && hasAt && local != "":
		return "never matches, because the list is tested only against local parts; test it against " + tested.addressVariable() + " too"
	}
	return ""
}

// wholeAddressesMessage explains why an entry that is only a part of an address is never found.
const wholeAddressesMessage = "never matches, because the list is tested only against whole addresses; remove it, and let the condition also test "
