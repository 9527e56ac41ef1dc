// Package dmarc evaluates the DMARC policy of a message's author domain (RFC 9989).
//
//	v=DMARC1; p=reject; sp=quarantine; np=reject; adkim=r; aspf=s; psd=n; t=y
//
// A message passes if SPF or DKIM authenticated an aligned domain, by default one with the same organizational
// domain. Organizational domains are found by a DNS tree walk over the _dmarc records. The package keeps no
// state between checks.
package dmarc
