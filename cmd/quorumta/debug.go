// Some old servers present certificates with negative serial numbers. Go can only be told to parse these for
// the whole process. Unverified TLS sessions therefore accept them, and package delivery/site rejects them in
// verified sessions.

//go:debug x509negativeserial=1

package main
