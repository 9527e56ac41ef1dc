//go:build mutations

package sim_test

// The planted bugs that a rejecting next hop exposes.
func init() {
	mutations = append(mutations, mutation{
		name:      "dead letters are not kept",
		violation: "VANISHED: ",
		plant:     []edit{{"queue/deadletters.go", "event.LinkReports(g, periods.Undelivered > 0)", "event.LinkReports(g, false)"}},
		run:       "^TestRejectingHop$",
	}, mutation{
		name:      "the circuit breaker never retries its mail",
		violation: "NOT RESUMED: ",
		plant:     []edit{{"delivery/breaker.go", "range work.Retry {", "range work.Retry[:0] {"}},
		run:       "^TestRejectingHop$",
	})
}
