package compile

import (
	"cmp"
	"slices"
	"time"

	"go.opentelemetry.io/otel/metric/noop"

	"quorumta/config"
	"quorumta/dns"
)

// DNS compiles the name server and zone settings of f. Errors are strict.ConfigErrors.
func DNS(f *config.File) (*dns.Settings, error) { return dnsSettings(f, f.DNS, dns.Options{}) }

// PublicResolver returns a resolver with an empty cache that sees our domains as receivers do. The caller must
// close it.
func PublicResolver(f *config.File) (*dns.Resolver, error) {
	section := f.DNS
	if servers := f.DomainCheck.Servers; len(servers) > 0 {
		section.Servers = servers
		section.Zones = nil
	}
	settings, err := dnsSettings(f, section, dns.Options{Timeout: 2 * time.Second, Tries: 2})
	if err != nil {
		return nil, err
	}
	return dns.New(settings, 0, noop.Meter{})
}

// dnsSettings adds the settings in section to o and compiles them.
func dnsSettings(f *config.File, section config.DNS, o dns.Options) (*dns.Settings, error) {
	switch {
	case section.TrustAD == nil:
		o.Trust = dns.TrustLoopback
	case *section.TrustAD:
		o.Trust = dns.TrustAll
	default:
		o.Trust = dns.TrustNone
	}
	for _, s := range section.Servers {
		server, err := config.ParseDNSServer(s)
		if err != nil {
			return nil, f.ErrorAt("dns.servers", err.Error())
		}
		o.Servers = append(o.Servers, server)
	}
	for name, z := range section.Zones {
		o.Zones = append(o.Zones, dns.Zone{Name: name, File: z.File, Secure: z.Secure})
	}
	slices.SortFunc(o.Zones, func(a, b dns.Zone) int { return cmp.Compare(a.Name, b.Name) })
	s, err := dns.LoadSettings(o)
	if err != nil {
		return nil, f.ErrorAt("dns", err.Error())
	}
	return s, nil
}
