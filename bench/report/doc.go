// Package report generates the manual's performance figures from the stored benchmark reports, draws
// SVG charts, and checks that the fault results are fit for a release.
//
// The reports are in docs/internals/performance:
//
//	all.json             bench peers --all --out
//	disks.json           bench peers --disks --out
//	habits.json          bench habits --out
//	history.json         bench history-size --out
//	availability-*.json  bench availability --out, equally often with and without --no-fallback
//	faults-*.json        bench faults --json, which together cover every fault
//	failover-*.json      bench faults --json with --leads
//
// A page marks generated text with "<!-- measured: NAME -->" and "<!-- end -->". The text depends only on the
// reports, so a new fault or format version makes no page stale; only the release check demands a new run.
package report
