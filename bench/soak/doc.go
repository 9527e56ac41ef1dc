// Package soak runs a cluster for a long time under a steady mixed load while killing and restarting nodes. It
// checks for lost or refused mail and for growing resource usage.
package soak
