//go:build mutations

package sim_test

// The planted bugs for PROTOCOL 20.
func init() {
	args := shortSchedule(3, "10s")
	mutations = append(mutations, mutation{
		name:      "timestamps from the future are not corrected",
		violation: "CLOCK: ",
		plant:     []edit{{"queue/leader/time.go", "	case idle < -maxSkew:", "	case false:"}},
		run:       "^TestSchedules$", args: args,
	}, mutation{
		name:      "a release time is read as a timestamp",
		violation: "CLOCK: scheduled message|EARLY: ",
		plant: []edit{
			{"queue/state/timeline.go", "\tm.At = t.ToWall(m.At)\n", "	m.At, m.Accepted.Due = t.ToWall(m.At), t.dueToWall(m.Accepted.Due)\n"},
			{"queue/state/query.go", "(catchingUp && isScheduledAfter(r, k, until)) || f(k)", "catchingUp && false || f(k)"},
		},
		run: "^TestSchedules$", args: args,
	})
}
