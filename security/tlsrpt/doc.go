// Package tlsrpt counts the TLS results of outbound sessions and sends daily SMTP TLS reports (RFC 8460) to
// the domains that request them.
//
// A Tally holds the counts by domain and UTC day. A Reporter sends each completed day as compressed JSON, by
// mail or HTTPS as the TXT record at _smtp._tls specifies. Reporting is best effort: a report is retried for
// one day and then dropped. Both types are safe for concurrent use.
package tlsrpt
