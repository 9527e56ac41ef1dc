//go:build mutations

package sim_test

// The planted bugs for PROTOCOL 58 and 59.
func init() {
	args := shortSchedule(2, "20s")
	mutations = append(mutations, mutation{
		name:      "a double bounce is bounced",
		violation: "BOUNCE LOOP: ",
		plant:     []edit{{"queue/event/derive.go", "		if a.IsDoubleBounce() {", "		if false {"}},
		run:       "^TestSchedules$", args: args,
	}, mutation{
		name:      "an edit releases scheduled mail",
		violation: "EARLY: ",
		plant:     []edit{{"delivery/prepare.go", "release.After(p.leader.Now()) {", "false {"}},
		run:       "^TestSchedules$", args: args,
	}, mutation{
		// Two defenses: the pause after stalled attempts would contain the first bug.
		name:      "failover to a suspended upstream",
		violation: "TIGHT LOOP: ",
		plant: []edit{
			{"delivery/worker/upstreams.go", "return !p.o.Suspensions.IsSuspended(s) })\n		upstreams.", "return true })\n		upstreams."},
			{"delivery/worker/stall.go", "	if count%stallsPerPause != 0 {", "	if count > 0 {"},
		},
		run: "^TestSchedules$", args: args,
	})
}
