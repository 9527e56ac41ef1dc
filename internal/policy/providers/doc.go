// Package providers holds the provider profiles: the hosts of large mail providers, their initial sending
// limits, and rules that classify replies and choose an action.
//
// The built-in table is table.yaml, and the configuration can override it. Two invariants hold for any table.
// A temporary reply never fails a recipient, and a permanent one is never retried. A provider's rules apply
// only if all hosts of a destination belong to it, because any domain owner can list a provider's host next to
// their own.
//
// A Table is immutable and safe for concurrent use.
package providers
