// Package inject injects faults: disks that fill up, fail, hang, slow down or lose power, clock jumps, DNS outages,
// and network faults between simulated hosts. It also emulates cloud volumes.
//
// Each fault can be undone, and Close undoes all faults of an injector.
package inject
