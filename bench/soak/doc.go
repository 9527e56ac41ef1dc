// Package soak runs a cluster for a long time under a steady mixed load while killing and restarting nodes. It
// checks for lost or refused mail, missing bounces and growing resource usage. The next hop defers and rejects some mail.
//
// RunUptime checks the opposite case: that nodes which are never restarted do not grow with the mail that they relay.
package soak
