// Package peers sets up other MTAs as relays for comparison: each accepts all mail from loopback, stores it
// durably if it can, and forwards it to one next hop.
//
// Each is installed from its Debian package into its own sandbox, a file system overlay that only its
// processes see. Conflicting packages can thus be measured in one run, and the machine is left unchanged.
package peers
