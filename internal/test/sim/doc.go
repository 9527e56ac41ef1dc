// Package sim runs a whole cluster in one process and in virtual time
// (testing/synctest). Its network is in memory: links have a length and can be
// cut, hosts can be paused or die. Its file systems can lose power. It is
// imported by tests alone.
package sim
