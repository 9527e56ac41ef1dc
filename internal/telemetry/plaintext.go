package telemetry

import (
	"cmp"
	"fmt"
	"net/netip"
	"net/url"
	"strings"
)

// PlaintextWarnings returns a warning if the environment would make a node send spans to another machine
// without TLS.
func PlaintextWarnings(getenv func(string) string) []string {
	s := envSettings{getenv, func(string) {}}
	protocol := s.readExports().traces
	name, endpoint := s.exporterSetting("TRACES", "ENDPOINT")
	if protocol == exportNone || endpoint == "" { // the default endpoint is on localhost
		return nil
	}
	if lacksScheme(endpoint) {
		endpoint = "http://" + endpoint
	}
	u, err := url.Parse(endpoint)
	if err != nil || u.Scheme == "unix" {
		return nil
	}
	host := cmp.Or(u.Host, strings.TrimPrefix(u.Path, "/")) // gRPC also accepts dns:///host:port
	if isLocalHost(host) {
		return nil
	}
	// INSECURE overrides the scheme (see applyInsecure), and gRPC uses TLS if it has a certificate.
	plaintext, advice := u.Scheme == "http", "use an https:// URL in "+name
	if flag, value := s.exporterSetting("TRACES", "INSECURE"); value != "" {
		if plaintext = value == "true"; u.Scheme == "http" {
			advice += " and unset " + flag
		} else {
			advice = "unset " + flag
		}
	}
	_, roots := s.exporterSetting("TRACES", "CERTIFICATE")
	_, own := s.exporterSetting("TRACES", "CLIENT_CERTIFICATE")
	if !plaintext || protocol == exportGRPC && roots+own != "" {
		return nil
	}
	return []string{fmt.Sprintf("traces are sent to %s unencrypted, and spans contain client addresses and SMTP replies; "+
		"%s, or run a collector on this machine", host, advice)}
}

// isLocalHost reports whether a host, with or without a port, is this machine.
func isLocalHost(hostPort string) bool {
	host := strings.TrimSuffix((&url.URL{Host: hostPort}).Hostname(), ".")
	if addr, err := netip.ParseAddr(host); err == nil {
		return addr.IsLoopback() || addr.IsUnspecified()
	}
	return host == "" || host == "localhost" || strings.HasSuffix(host, ".localhost")
}
