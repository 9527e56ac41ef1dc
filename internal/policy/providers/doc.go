// Package providers has the table of known sites: which hosts belong to the large providers, with
// which limits mail to them begins, what the replies of hosts mean, and what follows from
// each. The table is the file table.yaml; the configuration can change it.
//
// Two things hold whatever the table says. A temporary reply never fails a recipient, and a
// permanent one is never tried again. The rows of a provider count only for a site of which
// every host is the provider's, since the owner of any domain can name a provider's host
// beside one of their own.
//
// A Table does not change once it is made, and is safe for concurrent use.
package providers
