package compile

import (
	"fmt"
	"slices"
	"strings"

	"quorumta/config"
	"quorumta/config/strict"
	"quorumta/delivery/route"
	"quorumta/policy"
)

// unusableNextHops returns warnings about the values of tables and of the environment that routers cannot use as next
// hops.
func (v *tableReview) unusableNextHops() (out []strict.Finding) {
	f := v.file
	constant := policy.PartialEvaluator{Env: f.Env()}
	var conditions []string
	for i := range f.Routers {
		r := &f.Routers[i]
		conditions = append(conditions, r.If)
		for _, host := range append(slices.Concat(r.Hosts...), r.Fallback...) {
			if !config.HasExpression(host) {
				continue
			}
			check, criteria := nextHopChecker(f, r)
			if before, call, after, ok := splitLookupTemplate(host); ok {
				name := call.Table
				tested := v.testedValues(name, conditions)
				out = append(out, v.invalidValues(name, fmt.Sprintf("hop %q %q %s", host, tested, criteria), func(text string) error {
					if tested.match(text) {
						return nil
					}
					return check(before + text + after)
				})...)
				continue
			}
			t, err := f.Env().Template(host, config.RouterVariableGroups()...)
			if err != nil || strings.Contains(host, "lookups.") || !constant.Determines(t) {
				continue
			}
			text, _ := t.Eval(&policy.Input{}) // the check of the next hops reports a failure
			if err := check(text); err != nil {
				out = append(out, f.FindingAt(fmt.Sprintf("routers[%d]", i), err.Error(), host))
			}
		}
	}
	return out
}

// nextHopChecker returns a function that validates the result of an expression in the hosts of r, and a
// description of the settings that it depends on.
func nextHopChecker(f *config.File, r *config.Router) (check func(text string) error, criteria string) {
	c := compiler{env: f.Env()}
	compiled := route.Router{Transport: r.Transport, Port: DefaultPort(f, r.Transport), HostOptions: route.HostOptions{Templates: c.compileHosts(f, r)}}
	criteria = fmt.Sprintf("%q %q %d %#v", r.Name, r.Transport, compiled.Port, compiled.HostOptions.Templates.Transports)
	return func(text string) error {
		if err := compiled.CheckNextHop(text); err != nil {
			return fmt.Errorf("router %s cannot use this next hop, and defers the mail: %w", r.Name, err)
		}
		return nil
	}, criteria
}
