package local

import (
	"errors"
	"fmt"
	"regexp"
	"strings"

	"quorumta/policy"
)

// errLeadingDash means that untrusted input would be parsed as a command-line option.
var errLeadingDash = errors.New("the address begins with a dash, so the command could mistake it for an option")

// optionLiteral matches string literals in an expression that look like a command-line option.
var optionLiteral = regexp.MustCompile(`"(--?[A-Za-z0-9][^"]*)"|'(--?[A-Za-z0-9][^']*)'`)

// expandArgument expands an argument template for a recipient. It returns errLeadingDash if the argument would start
// with a dash that the operator did not write, unless allowDash is set.
func expandArgument(t *policy.Template, f *policy.Input, allowDash bool) (string, error) {
	return t.EvalEscaped(f, func(before, expr, value string) (string, error) {
		if !allowDash && before == "" && strings.HasPrefix(value, "-") && !isOptionFromLiteral(expr, value) {
			return "", fmt.Errorf("%w: %s", errLeadingDash, value)
		}
		return value, nil
	})
}

// isOptionFromLiteral reports whether value starts with an option that is a literal in expr, as in ${size >
// 1000000 ? "--large" : "--small"}.
func isOptionFromLiteral(expr, value string) bool {
	for _, m := range optionLiteral.FindAllStringSubmatch(expr, -1) {
		if strings.HasPrefix(value, m[1]+m[2]) {
			return true
		}
	}
	return false
}
