package event

import (
	"errors"
	"strings"
)

// tlsModeSuffix separates a host from its TLS mode.
const tlsModeSuffix = "/tls="

// HostsWithTLSMode returns the entries for hosts with a TLS mode. An empty mode adds nothing.
//
// Each host ends in "/tls=MODE", so the mode is stored, compared, audited and shown wherever the hosts are. A
// version that does not know the suffix finds the hosts invalid, and defers the mail.
func HostsWithTLSMode(hosts []string, mode string) []string {
	if mode == "" {
		return hosts
	}
	var entries []string
	for _, host := range hosts {
		entries = append(entries, host+tlsModeSuffix+mode)
	}
	return entries
}

// CutTLSMode is the inverse of HostsWithTLSMode. It validates neither the hosts nor the mode.
func CutTLSMode(entries []string) (hosts []string, mode string, err error) {
	for i, entry := range entries {
		host, entryMode, _ := strings.Cut(entry, tlsModeSuffix)
		if i > 0 && entryMode != mode {
			return nil, "", errors.New("the hosts differ in their TLS modes; add the same " + tlsModeSuffix + "MODE to all of them, or to none")
		}
		mode = entryMode
		hosts = append(hosts, host)
	}
	return hosts, mode, nil
}
