// Package spf judges whether a host may send mail for a domain (RFC 7208).
//
//	v=spf1 include:_spf.example.net a:%{i}._ip.%{d} ip4:192.0.2.0/24 ~all exp=why.%{d}
//	       directives, the first that matches decides                     modifiers
//
// A record is read as a whole before anything of it is asked for: one that is wrong
// anywhere says nothing (section 4.6). How often it can make us ask is bounded (section
// 4.6.4); how long that may take is the caller's matter.
package spf
