//go:build mutations

package sim_test

// The planted bugs that undo an operator's decisions.
func init() {
	mutations = append(mutations, mutation{
		name:      "an elected replica serves its entries before it has replayed its log",
		violation: "FORGOTTEN: |REVIVED: |DISAGREES: ",
		plant: []edit{{
			"queue/kv/serve.go",
			"	_, isLeader := b.o.Leaders.Term(q.Shard)\n",
			"	_, isLeader := b.o.Leaders.Term(q.Shard)\n" +
				"	if entries, _, err := b.readReplica(q.Shard); err == nil && !isLeader && q.Index != nil && !slices.Contains(b.o.Members.Others(), b.o.Leaders.Leader(q.Shard)) && b.o.Leaders.Leader(q.Shard) != \"\" {\n" +
				"		return listResponse{Entries: encodeChanges(entries), Index: *q.Index, Checksum: 1}, nil\n	}\n",
		}, { // a follower that has fetched once never compares again
			"queue/kv/checksum.go",
			"s.checksum != reported ||",
			"(s.checksum != reported && !hasReplica) ||",
		}},
		run: "^TestSchedules$", args: shortSchedule(1, "60s"),
	}, mutation{
		name:      "a restarted node ignores its saved decisions",
		violation: "PAUSE IGNORED: ",
		plant:     []edit{{"queue/kv/store.go", "	b.loadSaved()\n", ""}},
		run:       "^TestPausesOutlastTheirShardsLeader$",
	}, mutation{
		name:      "a node confirms a credential from its saved entries",
		violation: "REVOKED CREDENTIAL WORKS: ",
		plant:     []edit{{"security/credential/store.go", "	case !isCurrent:\n", "	case !isCurrent && false:\n"}},
		run:       "^TestRevokedCredentialNeverWorksAgain$",
	}, mutation{
		name:      "a node denies a credential without asking the leader",
		violation: "VALID CREDENTIAL DENIED: ",
		plant:     []edit{{"security/credential/store.go", "!exists && !isCertain {", "!exists && !isCertain && false {"}},
		run:       "^TestRevokedCredentialNeverWorksAgain$",
	})
}
