//go:build mutations

package sim_test

// The planted bugs for PROTOCOL 58 and 59.
func init() {
	args := []string{"-seed", "2", "-seeds", "1", "-lasting", "20s"}
	mutations = append(mutations, mutation{
		name:  "a double bounce is bounced",
		plant: []edit{{"queue/event/derive.go", "		if a.IsDoubleBounce() {", "		if false {"}},
		run:   "^TestSchedules$", args: args,
	}, mutation{
		name:  "an edit releases scheduled mail",
		plant: []edit{{"delivery/prepare.go", "release.After(p.office.Now()) {", "false {"}},
		run:   "^TestSchedules$", args: args,
	}, mutation{
		// Two defenses: the pause after stalled attempts would contain the first bug.
		name: "failover to a suspended upstream",
		plant: []edit{
			{"delivery/worker/waysout.go", "return !p.o.Suspensions.Waits(s) })\n		ways.", "return true })\n		ways."},
			{"delivery/worker/stall.go", "	if count%stallsPerPause != 0 {", "	if count > 0 {"},
		},
		run: "^TestSchedules$", args: args,
	})
}
