package rules

import (
	"reflect"
	"regexp"
	"slices"
	"strings"

	"quorumta/internal/config"
	"quorumta/internal/policy"
)

// fieldNamed is where an expression names a field of the header, and authorNamed where it reads from.
var (
	fieldNamed  = regexp.MustCompile("\\bheader\\s*(?:\\[\\s*[\"']([^\"']+)[\"']\\s*\\]|\\.`?([\\w-]+))|[\"']([^\"']+)[\"']\\s+in\\s+header\\b")
	authorNamed = regexp.MustCompile(`\bfrom\b`)
)

// KeptFields are those of the header that go on record with each message, for smtp.Looks.Kept: the ones that
// rules, priorities and routers name.
func KeptFields(f *config.File) (names []string) {
	eachText(reflect.ValueOf([]any{f.Policy.Content, f.Priorities, f.Routers}), func(text string) {
		for _, m := range fieldNamed.FindAllStringSubmatch(text, -1) {
			names = append(names, strings.ToLower(m[1]+m[2]+m[3]))
		}
	})
	eachText(reflect.ValueOf(f.Policy.Content), func(text string) {
		if authorNamed.MatchString(text) {
			names = append(names, policy.Authors)
		}
	})
	slices.Sort(names)
	return slices.Compact(names)
}

// Discards reports whether a rule or a rate may discard mail, as far as the file shows that.
func Discards(f *config.File) bool {
	return mentions(reflect.ValueOf([]any{f.Policy, f.Rates}), "discard")
}
