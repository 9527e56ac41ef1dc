package report

import (
	"errors"
	"fmt"
	"slices"

	"quorumta/bench/faults"
)

// minSeeds is the number of different seeds with which each fault must have run before a release.
const minSeeds = 3

// CheckRelease returns an error unless the fault and failover results support a release: they come from a binary
// with the newest format version, no round failed, and every fault ran with enough seeds.
func (r *Reports) CheckRelease(newestFormat int) error {
	var errs []error
	for _, run := range slices.Concat(r.faults, r.failover) {
		if p := run.Provenance; p.Format < newestFormat {
			errs = append(errs, fmt.Errorf("%q measured format version %d, but the newest is %d", p.Command, p.Format, newestFormat))
		}
		for _, result := range run.Results {
			if !result.OK() {
				errs = append(errs, fmt.Errorf("%s failed with seed %d", result.Fault, run.Seed))
			}
		}
	}
	for _, name := range faults.Names() {
		if seeds := r.countSeeds(name); seeds < minSeeds {
			errs = append(errs, fmt.Errorf("%s ran with only %d of %d seeds", name, seeds, minSeeds))
		}
	}
	return errors.Join(errs...)
}

// countSeeds returns the number of different seeds with which a fault ran under load.
func (r *Reports) countSeeds(fault string) int {
	seeds := map[uint64]bool{}
	for _, run := range r.faults {
		for _, result := range run.Results {
			if result.Fault == fault && result.Acknowledged > 0 {
				seeds[run.Seed] = true
			}
		}
	}
	return len(seeds)
}
