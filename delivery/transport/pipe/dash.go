package pipe

import (
	"errors"
	"fmt"
	"regexp"
	"strings"

	"quorumta/internal/policy"
)

// errDash is wrapped where what a stranger has written would be read as an option.
var errDash = errors.New("an address that begins with a dash is not passed to a command, which could mistake it for an option")

// options finds the texts in an expression that are an option, or begin one.
var options = regexp.MustCompile(`"(--?[A-Za-z0-9][^"]*)"|'(--?[A-Za-z0-9][^']*)'`)

// argument is an argument of a command for a recipient. It may begin with a dash where
// that is the operator's own, or free is set; errDash is wrapped where it comes from
// elsewhere.
func argument(t *policy.Template, f *policy.Facts, free bool) (string, error) {
	return t.Fill(f, func(before, expr, value string) (string, error) {
		if !free && before == "" && strings.HasPrefix(value, "-") && !offers(expr, value) {
			return "", fmt.Errorf("%w: %s", errDash, value)
		}
		return value, nil
	})
}

// offers reports whether an expression itself has the option with which its value
// begins: ${size > 1000000 ? "--large" : "--small"}.
func offers(expr, value string) bool {
	for _, m := range options.FindAllStringSubmatch(expr, -1) {
		if strings.HasPrefix(value, m[1]+m[2]) {
			return true
		}
	}
	return false
}
