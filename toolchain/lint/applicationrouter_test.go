package lint

import "testing"

func TestApplicationRouterMayStandBelowTheCatchAll(t *testing.T) {
	checkMistakes(t, []mistake{{
		"routers: [SMARTHOST, {name: ses, hosts: [ses.example]}]\napplications: [{name: billing, clients: [10.20.1.5]}]",
		"name: billing", "name: billing, router: ses", "routers[1] router ses is never used",
	}})
}
