// Package dmarc asks the domain of a message's author whether the message is its own, and what
// it wants done with those that are not (RFC 9989).
//
//	v=DMARC1; p=reject; sp=quarantine; np=reject; adkim=r; aspf=s; psd=n; t=y
//
// A message is its author's if SPF or DKIM has authenticated a domain of the same organisation.
// Which domains are one organisation the DNS says too: records stand at _dmarc below names, and
// are looked for up the tree.
package dmarc
