package suspension

import (
	"slices"

	"quorumta/delivery/site"
	"quorumta/policy/providers"
)

// observerFor returns the value of Throttle.Node for a reply of class c. A limit on an account applies to all nodes. So
// does a limit on a configured source address, which is part of the destination's key.
func (w *Watcher) observerFor(s *site.Site, c providers.Class) string {
	if c.Scope == providers.ScopeAccount || s.Source() != "" {
		return ""
	}
	return w.o.Node
}

// applicableThrottles returns those of a destination's throttles that apply to a node. Another node's throttle applies only if a
// third node confirms it. A scale that is specific to some nodes replaces a common one that was last raised.
func applicableThrottles(throttles []Throttle, node string) []Throttle {
	has := func(match func(Throttle) bool) bool { return slices.ContainsFunc(throttles, match) }
	var list []Throttle
	for _, throttle := range throttles {
		overridden := has(func(own Throttle) bool { return own.Node == node && own.Kind() == throttle.Kind() })
		confirmed := has(func(other Throttle) bool {
			return other.Node != "" && other.Node != throttle.Node && other.Kind() == throttle.Kind() && other.Reply != ""
		})
		if throttle.Node == "" || throttle.Node == node || (throttle.Reply != "" && confirmed && !overridden) {
			list = append(list, throttle)
		}
	}
	if slices.ContainsFunc(list, isNodeScale) {
		return slices.DeleteFunc(list, func(throttle Throttle) bool { return throttle.Node == "" && throttle.Scale > 0 && throttle.Reply == "" })
	}
	return list
}

// isNodeScale reports whether l scales the limits because of replies to one node.
func isNodeScale(l Throttle) bool { return l.Node != "" && l.Scale > 0 }

// lowestScale returns the throttle that determines a destination's scale, which is zero if there is none.
func lowestScale(throttles []Throttle) (lowest Throttle) {
	for _, l := range throttles {
		if l.Scale > 0 && (lowest.Scale == 0 || l.Scale < lowest.Scale) {
			lowest = l
		}
	}
	return lowest
}
