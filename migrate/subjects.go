package migrate

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"quorumta/internal/lazyregexp"
)

// ProbeSubjects holds the names and addresses in a configuration, from which probes are derived.
type ProbeSubjects struct {
	// Listeners holds a host:port or :port for each listener. The first is the main one.
	Listeners []string
	// Authenticating holds the listeners that offer SMTP AUTH.
	Authenticating []string
	// Domains holds domains and host names. The first should be one whose mail the server accepts.
	Domains   []string
	Addresses []string
	Networks  []netip.Prefix
	// Sender, if set, is the sender of the probes that do not vary it. The default has a domain that is not in DNS.
	Sender string
}

var (
	// subjectToken matches text that may be an address, a domain or a network.
	subjectToken = lazyregexp.New(`[\w.+@/:-]+`)
	// domainNamePattern matches a domain with at least two labels, and localPartPattern a plain local part.
	domainNamePattern = lazyregexp.New(`^([a-z0-9]([a-z0-9-]*[a-z0-9])?\.)+[a-z][a-z0-9-]*[a-z]$`)
	localPartPattern  = lazyregexp.New(`^\w[\w+-]*(\.[\w+-]+)*$`)
	// partialIPv4 matches the first two or three octets of an IPv4 address, as used in access tables.
	partialIPv4 = lazyregexp.New(`^\d{2,3}(\.\d{1,3}){1,2}$`)
)

// Scan adds every address, domain and network in the text of a configuration or table. It needs no knowledge
// of the syntax, so it also finds those in settings that the importer does not understand.
func (s *ProbeSubjects) Scan(text string) {
	for line := range strings.Lines(strings.ToLower(strings.NewReplacer(`\.`, ".", "]/", "/").Replace(text))) {
		if strings.HasPrefix(strings.TrimSpace(line), "#") {
			continue
		}
		for _, word := range subjectToken.FindAllString(line, -1) {
			if s.addNetwork(word) {
				continue
			}
			for part := range strings.SplitSeq(word, ":") {
				s.addName(strings.Trim(part, "."))
			}
		}
	}
}

// addNetwork adds word if it is an IP address or network, and reports whether it is.
func (s *ProbeSubjects) addNetwork(word string) bool {
	// Access tables abbreviate networks: 10.1 means 10.1.0.0/16, and 10.1.2 means 10.1.2.0/24.
	if partialIPv4.MatchString(word) {
		word += map[int]string{1: ".0.0/16", 2: ".0/24"}[strings.Count(word, ".")]
	}
	net, err := netip.ParsePrefix(word)
	if addr, parseErr := netip.ParseAddr(word); parseErr == nil {
		net = netip.PrefixFrom(addr, addr.BitLen())
		err = nil
	}
	if err == nil && !net.Addr().Is4In6() {
		s.Networks = append(s.Networks, net.Masked())
	}
	return err == nil
}

// addName adds word if it is an address, a domain, a network or a local part followed by "@".
func (s *ProbeSubjects) addName(word string) {
	local, domain, isAddress := strings.Cut(word, "@")
	switch {
	case !isAddress && domainNamePattern.MatchString(word):
		s.Domains = append(s.Domains, word)
	case !isAddress:
		s.addNetwork(word)
	case domain == "" && localPartPattern.MatchString(local) && len(s.Domains) > 0:
		s.Addresses = append(s.Addresses, word+s.Domains[0])
	case domainNamePattern.MatchString(domain):
		s.Domains = append(s.Domains, domain)
		if localPartPattern.MatchString(local) {
			s.Addresses = append(s.Addresses, word)
		}
	}
}

// The parties of a probe that no configuration mentions.
const (
	outsideDomain    = "unrelated.example"
	outsideHost      = "client." + outsideDomain
	outsideSender    = "sender@" + outsideDomain
	outsideRecipient = "recipient@" + outsideDomain
	outsideClient    = "198.18.77.7" // RFC 2544
	unlistedUser     = "unlisted-user"
)

// Probes returns the probes for the subjects and their near misses: subdomains, similar domains, unlisted
// users, address extensions, and the addresses at and just beyond the end of each network. Each probe varies
// one value, so their number grows linearly with the configuration.
func (s ProbeSubjects) Probes() []Probe {
	if len(s.Listeners) == 0 {
		return nil
	}
	domains := distinct(append(slices.Clone(s.Domains), outsideDomain))
	addresses := s.addresses()
	targets := []string{outsideRecipient, "root@" + domains[0]}
	// Many servers exempt postmaster from their rules, so it would hide their effect.
	if i := slices.IndexFunc(s.Addresses, func(a string) bool { return !strings.HasPrefix(a, "postmaster@") }); i >= 0 {
		targets = append(targets, s.Addresses[i])
	}
	outside := Probe{
		Listener: s.Listeners[0], Client: netip.MustParseAddr(outsideClient), Name: outsideHost, Helo: outsideHost, Sender: cmp.Or(s.Sender, outsideSender),
	}
	inside := outside
	inside.Client = netip.MustParseAddr("127.0.0.1")
	inside.Name = "localhost"
	var all []Probe
	add := func(p Probe, change func(*Probe), recipients ...string) {
		change(&p)
		for _, p.Recipient = range recipients {
			all = append(all, p)
		}
	}
	for _, base := range []Probe{outside, inside} {
		for _, listener := range s.Listeners {
			add(base, func(p *Probe) { p.Listener = listener }, targets...)
		}
		add(base, func(*Probe) {}, addresses...)
		add(base, func(p *Probe) { p.Sender = "" }, targets...)
		add(base, func(p *Probe) { p.Name = "" }, targets...)
		add(base, func(p *Probe) { p.Helo = "workstation" }, targets...)
	}
	for _, sender := range addresses {
		add(outside, func(p *Probe) { p.Sender = sender }, targets[len(targets)-1])
		add(inside, func(p *Probe) { p.Sender = sender }, outsideRecipient)
	}
	for _, listener := range s.Authenticating {
		for _, sender := range append(targets[1:len(targets):len(targets)], outsideSender) {
			add(outside, func(p *Probe) {
				p.Listener = listener
				p.Login = targets[len(targets)-1]
				p.Sender = sender
			}, targets...)
		}
	}
	for _, client := range s.clients() {
		add(outside, func(p *Probe) { p.Client = client }, outsideRecipient, targets[len(targets)-1])
	}
	for _, domain := range domains {
		add(outside, func(p *Probe) { p.Name = "host." + domain }, outsideRecipient, targets[len(targets)-1])
		add(outside, func(p *Probe) { p.Helo = domain }, targets[len(targets)-1])
	}
	return distinct(all)
}

// addresses returns the addresses to try as senders and recipients.
func (s ProbeSubjects) addresses() (all []string) {
	for _, address := range distinct(s.Addresses) {
		all = append(all, address, strings.Replace(address, "@", "+detail@", 1))
	}
	for _, domain := range distinct(s.Domains) {
		all = append(all, unlistedUser+"@"+domain, unlistedUser+"@sub."+domain, unlistedUser+"@x"+domain)
	}
	return all
}

// thisNetwork holds the addresses that no client can have (RFC 1122, section 3.2.1.3).
var thisNetwork = netip.MustParsePrefix("0.0.0.0/8")

// clients returns the last address of each network and the first one after it.
func (s ProbeSubjects) clients() (all []netip.Addr) {
	for _, net := range distinct(s.Networks) {
		bytes := net.Addr().AsSlice()
		for bit := net.Bits(); bit < net.Addr().BitLen(); bit++ {
			bytes[bit/8] |= 0x80 >> (bit % 8)
		}
		last, _ := netip.AddrFromSlice(bytes)
		for _, addr := range []netip.Addr{last, last.Next()} {
			if (addr.IsGlobalUnicast() && !thisNetwork.Contains(addr)) || addr.IsLoopback() {
				all = append(all, addr)
			}
		}
	}
	return all
}

// distinct returns a copy of list with only the first occurrence of each value.
func distinct[T comparable](list []T) (all []T) {
	seen := map[T]bool{}
	for _, v := range list {
		if !seen[v] {
			seen[v] = true
			all = append(all, v)
		}
	}
	return all
}
