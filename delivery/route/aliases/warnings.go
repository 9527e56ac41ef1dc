package aliases

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"quorumta/internal/memo"
)

// Warnings returns warnings about entries that Postfix or Exim would handle differently. owned is set if the
// router itself sets the error address for lists. The caller must not change the result.
func (t *Table) Warnings(owned bool) []LineProblem {
	type key struct{ owned bool }
	return memo.Derive(&t.derived, key{owned}, func() []LineProblem { return t.findWarnings(owned) })
}

// findWarnings implements Warnings. It reports aliases in which :fail: or :defer: hides other addresses and, unless
// owned is set, lists that have an owner- alias.
func (t *Table) findWarnings(owned bool) []LineProblem {
	var warnings []LineProblem
	var owners []LineProblem
	for key, e := range t.All {
		if list, ok := strings.CutPrefix(key, "owner-"); ok && !owned {
			if _, ok := t.Find(list); ok {
				owners = append(owners, LineProblem{Line: e.Line, Message: list})
			}
		}
		if items, err := Parse(e.Items); err == nil && len(items) == 1 &&
			(items[0].Kind == Fail || items[0].Kind == Defer) && !strings.HasPrefix(strings.TrimLeft(e.Items, ` "`), ":") {
			warnings = append(warnings, LineProblem{
				Line: e.Line, Message: fmt.Sprintf("%s: this alias contains :fail: or :defer:, so its other addresses receive no mail; Exim would deliver to those listed before the directive", key),
			})
		}
	}
	sortByLine(owners)
	if len(owners) > 0 {
		msg := fmt.Sprintf("bounces for %s go to the sender; Postfix and Sendmail, unlike Exim, send them to owner-%[1]s", owners[0].Message)
		if n := len(owners) - 1; n > 0 {
			msg += fmt.Sprintf(" (likewise for %d more)", n)
		}
		warnings = append(warnings, LineProblem{
			Line: owners[0].Line, Message: msg + `. To do the same, add a separate router for lists with errors_to: '"owner-" + rcpt.local + "@" + rcpt.domain'`,
		})
	}
	sortByLine(warnings)
	return warnings
}

func sortByLine(errs []LineProblem) {
	slices.SortStableFunc(errs, func(a, b LineProblem) int { return cmp.Compare(a.Line, b.Line) })
}
