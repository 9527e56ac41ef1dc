// Package measure reads the resource usage of processes from the kernel: CPU time, disk writes, memory, syncs
// and network traffic.
package measure
