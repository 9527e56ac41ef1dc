// Package sim provides a simulated network and disks for running a whole cluster in one process in virtual
// time (testing/synctest).
//
// Links have latency and can be cut, hosts can pause or crash, and disks can hang, fill up or lose power.
// Network and Disk are safe for concurrent use. Only tests import this package.
//
// Each schedule of random faults ends with an incident: a witness leaves and returns around a compaction,
// addresses or members change in quick succession, machines are paused, or disks are rolled back. Then some nodes
// get a faulty firewall, resolver or lookup, while leaders and helpers are killed or paused. Mail that a full
// replica can deliver must arrive before any repair, and greylisted mail must not be delegated.
//
// A paused node's timers keep running, and a rollback never includes a node's memory. After a rollback of a
// majority, mail that was submitted between the oldest snapshot and the rollback is not checked, because the
// simulation salvages no data directory.
package sim
