// Package checked sets up the full-policy benchmark: the setup of package submission plus SPF, DKIM, DMARC, a
// milter, DKIM signing and TLS to the next hop.
//
// It provides the QuorumTA configuration, and runs the DNS server and milter that both QuorumTA and Postfix
// use.
package checked
