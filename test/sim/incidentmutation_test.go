//go:build mutations

package sim_test

import "fmt"

// incidentSchedule returns the flags that run a seed's incident after few random faults.
func incidentSchedule(seed int) []string {
	return []string{"-seed", fmt.Sprint(seed), "-seeds", "1", "-lasting", "5s", "-sleepless", "-nokeys"}
}

// The planted bugs that only an incident exposes.
func init() {
	neverDisqualify := edit{"cluster/group/guard.go", "	if g.disqualified.CompareAndSwap(nil, &reason) {", "	if false {"}
	mutations = append(mutations, mutation{
		name:      "a witness forgets the term before its log",
		violation: "UNAVAILABLE: ",
		plant:     []edit{{"cluster/group/witness.go", "return witnessLog{j, g}", "return j"}},
		run:       "^TestSchedules$", args: incidentSchedule(6),
	}, mutation{
		name:      "addresses spread only through the cluster map",
		violation: "UNAVAILABLE: ",
		plant: []edit{
			{"cluster/addresses.go", "\tif r.Address == \"\" || !m.IsCurrentIncarnation(caller) {", "	if true {"},
			{"cluster/startup.go", "	if moved && waited < moveTimeout &&", "	if false &&"},
		},
		run: "^TestSchedules$", args: incidentSchedule(3),
	}, mutation{
		name:      "a forked replica keeps following its leader",
		violation: "NOT STORED: ",
		plant:     []edit{neverDisqualify, {"cluster/transport/transport.go", "	if o.Guard == nil {", "	if true {"}},
		run:       "^TestSchedules$", args: incidentSchedule(1),
	}, mutation{
		name:      "a replica that was rolled back keeps voting",
		violation: "UNDETECTED ROLLBACK: ",
		plant:     []edit{neverDisqualify},
		run:       "^TestSchedules$", args: incidentSchedule(2),
	}, mutation{
		name:      "a sole member ignores the newer map of its cluster",
		violation: "SECOND CLUSTER: |TWO LEADERS: ",
		plant: []edit{{
			"cluster/obsolete.go",
			"	o := identity.Obsolescence{Cause: cause, By: by}\n",
			"	if cause == identity.RolledBack {\n		return\n	}\n	o := identity.Obsolescence{Cause: cause, By: by}\n",
		}, {
			"cluster/startup.go", `	return n.o.Listen != "" &&`, "	return false &&",
		}},
		run: "^TestSchedules$", args: incidentSchedule(9),
	}, mutation{
		name:      "an obsolete node starts again",
		violation: "TWO LEADERS: |runs again after it had learned that it is obsolete",
		plant:     []edit{{"cluster/node.go", `obsolete.Cause != "" {`, `obsolete.Cause != "" && false {`}},
		run:       "^TestSchedules$", args: incidentSchedule(9),
	})
}
