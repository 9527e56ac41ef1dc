// Package route decides where a recipient's mail goes. Routers are tried in order, and the first that matches and
// does not decline decides, even if it fails or defers the recipient.
//
// A hosts router lists groups of hosts. Hosts within a group are tried in random order, and the next group is used
// when all of them have failed. An mx router looks up the recipient's domain in the DNS (RFC 5321, section 5.1).
// Both produce a Target: an ordered list of addresses and a Key, built from names, under which connections and
// limits are shared. Next hops can also come from lookup tables (HopSpec): Postfix's transport(5), Sendmail's
// mailertable, and plain host lists.
//
// Mail is never routed to one of this relay's own listeners, since it would loop (LoopGuard).
//
// Local problems, such as a condition that fails or a configured host that does not exist, defer the recipient. By
// default only a DNS response about the recipient's own domain fails it. A Table is safe for concurrent use.
package route
