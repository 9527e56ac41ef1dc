// Package syntax implements the search syntax: it parses a user's input into a typed query.
//
// All terms must match. The form of a term determines its meaning:
//
//	maria@campus.example           a sender or recipient, or a Message-ID without brackets
//	campus.example, 192.0.2.14     a domain, a host or a client
//	<inv-2217@shop.example>        a Message-ID
//	06h9agcppr01frnsjry9           a queue ID
//	9:30, wed, 12-16 14:00..15:00  the acceptance time
//	4XyZ, "mailbox is full"        words in the subject or a reply, such as the
//	                               remote server's queue ID
//	maria                          such a word, a local-part or a login
//	from:shop.example              a key and its value
//	-is:delivered                  a negated term
//
// The package is pure. The current time is an argument, and its location is the user's time zone.
package syntax
