package strict

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
)

// ConfigError is a configuration error with its location.
type ConfigError struct {
	File         string
	Line, Column int
	Message      string
	// Hint suggests a fix. It is empty if the fix is obvious.
	Hint string
	// FromEnvironment is set if the cause is an environment variable that is unset or has an invalid value.
	FromEnvironment bool
}

// String formats the error as "file:line:column: what; hint".
func (f ConfigError) String() string {
	s := fmt.Sprintf("%s:%d:%d: %s", f.File, f.Line, f.Column, f.Message)
	if f.Hint != "" {
		s += "; " + f.Hint
	}
	return s
}

// ConfigErrors is a list of configuration errors.
type ConfigErrors []ConfigError

// Error returns one line per error.
func (fs ConfigErrors) Error() string {
	lines := make([]string, len(fs))
	for i, f := range fs {
		lines[i] = f.String()
	}
	return strings.Join(lines, "\n")
}

// Sorted sorts the errors in place by file, line and column, and returns them.
func (fs ConfigErrors) Sorted() ConfigErrors {
	slices.SortStableFunc(fs, func(a, b ConfigError) int {
		return cmp.Or(cmp.Compare(a.File, b.File), a.Line-b.Line, a.Column-b.Column)
	})
	return fs
}

// PathHint returns the hint for a path that cannot be used. err is the error of accessing it, or nil.
func PathHint(err error) string {
	if errors.Is(err, os.ErrPermission) {
		return "permission denied: the node's user must be able to read it and to enter the directories above it"
	}
	return "check that the path exists (relative paths start at the main configuration file's directory)"
}
