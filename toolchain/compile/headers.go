package compile

import (
	"reflect"
	"slices"
	"strings"

	"quorumta/config"
	"quorumta/internal/lazyregexp"
	"quorumta/policy"
)

// headerReference matches a header name in an expression, and authorReference a use of "from".
var (
	headerReference = lazyregexp.New("\\bheader\\s*(?:\\[\\s*[\"']([^\"']+)[\"']\\s*\\]|\\.`?([\\w-]+))|[\"']([^\"']+)[\"']\\s+in\\s+header\\b")
	authorReference = lazyregexp.New(`\bfrom\b`)
)

// ReferencedHeaders returns the header fields that content rules, priorities and routers read. They are stored with
// each message (smtp.Inspection.StoredFields).
func ReferencedHeaders(f *config.File) (names []string) {
	walkStrings(reflect.ValueOf([]any{f.Policy.Content, f.Priorities, f.Routers}), func(text string) {
		for _, m := range headerReference.FindAllStringSubmatch(text, -1) {
			// Each group is one way to name a header, and only one has matched.
			names = append(names, strings.ToLower(m[1]+m[2]+m[3]))
		}
	})
	walkStrings(reflect.ValueOf(f.Policy.Content), func(text string) {
		if authorReference.MatchString(text) {
			names = append(names, policy.InputAuthors)
		}
	})
	slices.Sort(names)
	return slices.Compact(names)
}

// RoutersWithComputedHosts returns the names of the routers in f whose hosts contain expressions.
func RoutersWithComputedHosts(f *config.File) (routers []string) {
	for i := range f.Routers {
		if r := &f.Routers[i]; containsText(reflect.ValueOf([]any{r.Hosts, r.Fallback, r.Upstreams}), "${") {
			routers = append(routers, r.Name)
		}
	}
	return routers
}

// MayDiscard reports whether any rule or rate in f mentions discarding mail.
func MayDiscard(f *config.File) bool {
	return containsText(reflect.ValueOf([]any{f.Policy, f.Rates}), "discard")
}
