package webui

import (
	"html"
	"slices"

	"quorumta/admin/webui/presenter"
	"quorumta/internal/lazyregexp"
)

// explainedBadge matches the output of the template "state" for a state with an explanation. Untrusted text cannot
// match, because it is escaped.
var explainedBadge = lazyregexp.New(`<span class="s (\w+)" title="([^"]+)">([^<]+)</span>`)

// explainedStates returns the distinct states with an explanation that appear in rendered HTML. Reading them from the
// output keeps a page's legend complete without any work in its presenter.
func explainedStates(rendered []byte) []presenter.State {
	var states []presenter.State
	for _, badge := range explainedBadge.FindAllStringSubmatch(string(rendered), -1) {
		state := presenter.State(html.UnescapeString(badge[3] + "/" + badge[1] + "/" + badge[2]))
		if !slices.Contains(states, state) {
			states = append(states, state)
		}
	}
	return states
}
