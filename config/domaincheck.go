package config

import (
	"fmt"
	"net/netip"
	"strconv"
	"strings"

	"quorumta/config/strict"
	"quorumta/config/value"
	"quorumta/mail"
)

// DomainCheck configures the check of our own domains' DNS records.
type DomainCheck struct {
	Domains  []string          `yaml:"domains" type:"list of domains" show:"shown" preview:"irrelevant" doc:"Domains for which each node repeats ~quorumta test domain~ and raises an alert on errors. See [Checking DNS records](signing.md#checking-dns-records)"`
	Interval value.Duration    `yaml:"interval" default:"1h" min:"1m" zero:"unset" preview:"irrelevant" doc:"Time between two checks. A check that finds errors or is incomplete is repeated within five minutes"`
	Servers  []string          `yaml:"servers" type:"list of IP addresses" unset:"the settings under ~dns~" show:"shown" doc:"Resolvers for the check and for staged DKIM keys. Set this if the node's resolvers see internal versions of your zones"`
	NAT      map[string]string `yaml:"nat" type:"IP address" show:"shown" preview:"irrelevant" doc:"Public address under which the Internet sees the local IP address or network NAME. The most specific entry applies. Without it, the check cannot judge a private address"`
}

// ParseDomain returns the ASCII form of a mail domain as an operator may write it.
func ParseDomain(text string) (string, error) {
	name, err := mail.Address{Local: "x", Domain: strings.ToLower(strings.TrimSuffix(text, "."))}.HostName()
	if _, addressErr := netip.ParseAddr(name); err != nil || addressErr == nil || !value.IsHostName(name) || !strings.Contains(name, ".") {
		return "", fmt.Errorf("%q is not a domain name", text)
	}
	return name, nil
}

// checkDomainCheck validates the domain_check section.
func (c *checker) checkDomainCheck() {
	d := &c.file.DomainCheck
	for i, name := range d.Domains {
		if _, err := ParseDomain(name); err != nil {
			c.errorAt("domain_check.domains["+strconv.Itoa(i)+"]", err.Error(), "use a name such as corp.example")
		}
	}
	for i, s := range d.Servers {
		if _, err := ParseDNSServer(s); err != nil {
			c.errorAt("domain_check.servers["+strconv.Itoa(i)+"]", err.Error(), "use an address such as 192.0.2.53")
		}
	}
	for local, public := range d.NAT {
		const hint = "map a local address or network to its public address, as in nat: {10.0.0.0/24: 192.0.2.11}"
		key := strict.JoinPath("domain_check.nat", local)
		network, networkErr := netip.ParsePrefix(local)
		if _, err := netip.ParseAddr(local); err != nil && (networkErr != nil || network != network.Masked()) {
			c.errorAt(key, strconv.Quote(local)+" is not a valid IP address or network", hint)
		}
		if _, err := netip.ParseAddr(public); err != nil {
			c.errorAt(key, strconv.Quote(public)+" is not a valid IP address", hint)
		}
	}
}
