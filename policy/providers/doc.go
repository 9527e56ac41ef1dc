// Package providers classifies the replies of remote hosts, and holds the provider profiles: the hosts of large
// mail providers and their initial sending limits. Table.Classify returns what a reply means, what it is about
// (its scope) and which action follows.
//
// The built-in table is table.yaml, and the configuration can override it. Three invariants hold for any table.
// A 4xx reply never fails a recipient. Only a reply that is recognized as being about it suppresses it. A
// provider's rules apply only if all hosts of a destination belong to it, because any domain owner can list a
// provider's host next to their own.
//
// A Table is immutable and safe for concurrent use.
package providers
