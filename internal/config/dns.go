package config

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"quorumta/internal/config/strict"
)

// DNS configures name resolution. Without servers, those in resolv.conf are used.
type DNS struct {
	Servers []string `yaml:"servers"`
	// TrustAD sets whether the resolvers' DNSSEC validation (the AD bit) is trusted. If nil, only resolvers on
	// loopback addresses are.
	TrustAD *bool `yaml:"trust_ad"`
	// Zones are served from local files, by zone name.
	Zones map[string]DNSZone `yaml:"zones"`
}

// DNSZone is a zone that is served from a master file. Secure treats its answers as validated by DNSSEC.
type DNSZone struct {
	File   string `yaml:"file"`
	Secure bool   `yaml:"secure"`
}

// checkDNS validates the resolver addresses and zone files.
func (c *checker) checkDNS() {
	for i, s := range c.file.DNS.Servers {
		if _, err := ParseServer(s); err != nil {
			c.errorAt("dns.servers["+strconv.Itoa(i)+"]", err.Error(), "use an address such as 127.0.0.1 or 127.0.0.1:53")
		}
	}
	for name, z := range c.file.DNS.Zones {
		path := strict.Join("dns.zones", name)
		if z.File == "" {
			c.errorAt(path, "DNS zone "+name+" has no file", "write "+name+": {file: "+name+".zone}")
		} else if _, err := os.Stat(z.File); err != nil {
			c.errorAt(strict.Join(path, "file"), "cannot read "+z.File, "check that the path exists (relative paths start at the main configuration file's directory)")
		}
	}
}

// dnsWarnings returns warnings about malformed names in lists and about unused resolvers.
func (f *File) dnsWarnings() []string { return append(f.listWarnings(), f.resolverWarnings()...) }

// resolverWarnings warns about configured DNS servers that will never be queried.
func (f *File) resolverWarnings() []string {
	var loopback, remote []string
	for _, s := range f.DNS.Servers {
		server, err := ParseServer(s)
		switch {
		case err != nil:
		case server.Addr().Unmap().IsLoopback():
			loopback = append(loopback, s)
		default:
			remote = append(remote, s)
		}
	}
	if f.DNS.TrustAD != nil || len(loopback) == 0 || len(remote) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("%s: dns.servers: %s will never be queried, because %s is trusted for DNSSEC and only trusted resolvers are used; remove the unused servers or set dns.trust_ad",
		f.path, strings.Join(remote, ", "), loopback[0])}
}

// resolvePaths makes the zone file paths absolute, relative to dir.
func (d *DNS) resolvePaths(dir string) {
	for name, z := range d.Zones {
		if z.File != "" && !filepath.IsAbs(z.File) {
			z.File = filepath.Join(dir, z.File)
			d.Zones[name] = z
		}
	}
}

// ParseServer parses a resolver's IP address with an optional port (default 53).
func ParseServer(s string) (netip.AddrPort, error) {
	if addr, err := netip.ParseAddr(s); err == nil {
		return netip.AddrPortFrom(addr, 53), nil
	}
	server, err := netip.ParseAddrPort(s)
	if err != nil {
		return server, fmt.Errorf("%q is not a valid IP address", s)
	}
	return server, nil
}
