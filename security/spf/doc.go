// Package spf checks whether a host may send mail for a domain (RFC 7208).
//
//	v=spf1 include:_spf.example.net a:%{i}._ip.%{d} ip4:192.0.2.0/24 ~all exp=why.%{d}
//	       directives; the first match decides                            modifiers
//
// A record is parsed completely before it is evaluated, and any syntax error yields permerror (section 4.6).
// The number of DNS lookups is limited (section 4.6.4); the caller limits their duration. The package keeps no
// state between checks.
package spf
