// Package scanner implements the content filters that use rspamd (Rspamd), the SpamAssassin daemon (Spamd) and the
// ClamAV daemon (Clamd). They are safe for concurrent use, and each scan has its own connection.
package scanner
