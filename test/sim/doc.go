// Package sim provides a simulated network and disks for running a whole cluster in one process in virtual
// time (testing/synctest).
//
// Links have latency and can be cut, hosts can pause or crash, and disks can hang, fill up or lose power.
// Network and Disk are safe for concurrent use. Only tests import this package.
package sim
