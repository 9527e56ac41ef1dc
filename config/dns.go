package config

import (
	"fmt"
	"net/netip"
	"os"
	"strconv"
	"strings"

	"quorumta/config/strict"
)

// DNS configures name resolution. Without servers, those in resolv.conf are used.
type DNS struct {
	Servers []string           `yaml:"servers" type:"list of IP addresses" unset:"from ~/etc/resolv.conf~" show:"shown" doc:"DNS resolvers, such as ~127.0.0.1~ or ~127.0.0.1:53~. See [DNS](security.md#dns)"`
	TrustAD *bool              `yaml:"trust_ad" unset:"only resolvers on loopback addresses" doc:"Whether to trust the resolvers' DNSSEC validation (the AD bit), which DANE depends on. See [DNSSEC](security.md#dnssec)"`
	Zones   map[string]DNSZone `yaml:"zones" doc:"Answers queries for the DNS zone NAME from a local file instead of the resolvers"`
}

// DNSZone is a zone that is served from a master file. Secure treats its answers as validated by DNSSEC.
type DNSZone struct {
	File   string `yaml:"file" required:"true" path:"file" doc:"Zone file in standard master file format (RFC 1035)"`
	Secure bool   `yaml:"secure" doc:"Treats answers from this zone as validated by DNSSEC"`
}

// checkDNS validates the resolver addresses and zone files.
func (c *checker) checkDNS() {
	for i, s := range c.file.DNS.Servers {
		if _, err := ParseDNSServer(s); err != nil {
			c.errorAt("dns.servers["+strconv.Itoa(i)+"]", err.Error(), "use an address such as 127.0.0.1 or 127.0.0.1:53")
		}
	}
	for name, z := range c.file.DNS.Zones {
		path := strict.JoinPath("dns.zones", name)
		if z.File == "" {
			c.errorAt(strict.JoinPath(path, "file"), "DNS zone "+name+" has no file", "write "+name+": {file: "+name+".zone}")
		} else if _, err := os.Stat(z.File); err != nil {
			c.errorAt(strict.JoinPath(path, "file"), "cannot read "+z.File, strict.PathHint(err))
		}
	}
}

// resolverWarnings warns about configured DNS servers that will never be queried.
func (f *File) resolverWarnings() []strict.Finding {
	var loopback, remote []string
	for _, s := range f.DNS.Servers {
		server, err := ParseDNSServer(s)
		if err != nil {
			continue
		}
		if server.Addr().Unmap().IsLoopback() {
			loopback = append(loopback, s)
		} else {
			remote = append(remote, s)
		}
	}
	if f.DNS.TrustAD != nil || len(loopback) == 0 || len(remote) == 0 {
		return nil
	}
	return []strict.Finding{strict.Warningf(f.path, "dns.servers: %s will never be queried, because %s is trusted for DNSSEC and only trusted resolvers are used; remove the unused servers or set dns.trust_ad",
		strings.Join(remote, ", "), loopback[0])}
}

// ParseDNSServer parses a resolver's IP address with an optional port (default 53).
func ParseDNSServer(s string) (netip.AddrPort, error) {
	if addr, err := netip.ParseAddr(s); err == nil {
		return netip.AddrPortFrom(addr, 53), nil
	}
	server, err := netip.ParseAddrPort(s)
	if err != nil {
		return server, fmt.Errorf("%q is not a valid IP address", s)
	}
	return server, nil
}
