// Package inject injects faults into one node: disks that fill up, fail, hang, slow down or lose power, clock
// jumps, and DNS outages.
//
// Each fault can be undone, and Close undoes all faults of an injector.
package inject
