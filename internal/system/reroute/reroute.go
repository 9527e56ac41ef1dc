// Package reroute encodes the TLS mode of an operator's routing override in its list of hosts.
//
// Each host then ends in "/tls=MODE", so the mode is stored, compared, audited and shown wherever the hosts are. A
// version that does not know the suffix finds the hosts invalid, and defers the mail.
package reroute

import (
	"errors"
	"strings"
)

// tlsSuffix separates a host from its TLS mode.
const tlsSuffix = "/tls="

// WithTLS returns the entries for hosts with a TLS mode. An empty mode adds nothing.
func WithTLS(hosts []string, mode string) []string {
	if mode == "" {
		return hosts
	}
	var entries []string
	for _, host := range hosts {
		entries = append(entries, host+tlsSuffix+mode)
	}
	return entries
}

// CutTLS is the inverse of WithTLS. It validates neither the hosts nor the mode.
func CutTLS(entries []string) (hosts []string, mode string, err error) {
	for i, entry := range entries {
		host, own, _ := strings.Cut(entry, tlsSuffix)
		if i > 0 && own != mode {
			return nil, "", errors.New("the hosts differ in their TLS modes; add the same " + tlsSuffix + "MODE to all of them, or to none")
		}
		mode = own
		hosts = append(hosts, host)
	}
	return hosts, mode, nil
}
