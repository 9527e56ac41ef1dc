package telemetry

import (
	"cmp"
	"fmt"
	"net/netip"
	"net/url"
	"slices"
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
	// INSECURE overrides the scheme; see applyInsecure.
	plaintext := u.Scheme == "http"
	advice := "use an https:// URL in " + name
	if flag, value := s.exporterSetting("TRACES", "INSECURE"); value != "" {
		plaintext = value == "true"
		if u.Scheme == "http" {
			advice += " and unset " + flag
		} else {
			advice = "unset " + flag
		}
	}
	if !plaintext || s.certificateForcesTLS("TRACES", protocol) {
		return nil
	}
	return []string{fmt.Sprintf("traces are sent to %s unencrypted, and spans contain client addresses and SMTP replies; "+
		"%s, or run a collector on this machine", host, advice)}
}

// InsecureWarnings returns a warning for each https:// endpoint that an INSECURE variable turns into plaintext. Start
// logs them, and changes the environment so that there are none afterward.
func InsecureWarnings(getenv func(string) string) []string {
	s := envSettings{getenv, func(string) {}}
	exports := s.readExports()
	return slices.Compact(slices.Concat(s.insecureWarning("TRACES", exports.traces), s.insecureWarning("METRICS", exports.metrics)))
}

// insecureWarning implements InsecureWarnings for one signal.
func (s envSettings) insecureWarning(signal string, p protocol) []string {
	flag, insecure := s.exporterSetting(signal, "INSECURE")
	name, endpoint := s.exporterSetting(signal, "ENDPOINT")
	if p == exportNone || insecure != "true" || !strings.HasPrefix(endpoint, "https://") || s.certificateForcesTLS(signal, p) {
		return nil
	}
	return []string{fmt.Sprintf("%s=true overrides the https:// URL in %s, so telemetry and its headers, such as Authorization, "+
		"are sent unencrypted; unset %[1]s, or use an http:// URL if that is intended", flag, name)}
}

// certificateForcesTLS reports whether a signal's exporter uses TLS whatever its endpoint, as gRPC does if it has a
// certificate.
func (s envSettings) certificateForcesTLS(signal string, p protocol) bool {
	_, roots := s.exporterSetting(signal, "CERTIFICATE")
	_, clientCert := s.exporterSetting(signal, "CLIENT_CERTIFICATE")
	return p == exportGRPC && roots+clientCert != ""
}

// isLocalHost reports whether a host, with or without a port, is this machine.
func isLocalHost(hostPort string) bool {
	host := strings.TrimSuffix((&url.URL{Host: hostPort}).Hostname(), ".")
	if addr, err := netip.ParseAddr(host); err == nil {
		return addr.IsLoopback() || addr.IsUnspecified()
	}
	return host == "" || host == "localhost" || strings.HasSuffix(host, ".localhost")
}
