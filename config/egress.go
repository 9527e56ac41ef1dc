package config

import (
	"crypto/tls"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"

	"quorumta/config/schema"
	"quorumta/config/strict"
	"quorumta/config/value"
	"quorumta/internal/netutil"
	"quorumta/internal/textfile"
)

// SMTPTransport holds the settings of an SMTPTransport transport. Helo, Source and Pool are expressions.
type SMTPTransport struct {
	Auth          RelayLogins   `yaml:"auth" type:"list, or a single entry" doc:"Credentials for SMTP AUTH at the next hop. The first entry whose ~if~ matches is used. See [Relay credentials](transports.md#relay-credentials)"`
	Helo          string        `yaml:"helo" type:"expression" unset:"~hostname~" show:"result" doc:"Returns the host name to send in EHLO. An empty string selects the pool address's ~helo~ or the default"`
	Source        string        `yaml:"source" type:"expression" unset:"chosen by the operating system" show:"result" doc:"Returns the source IP address for outbound connections. A node that does not have this address defers the mail"`
	Pool          string        `yaml:"pool" type:"expression" show:"result" doc:"Returns the name of the source address pool from ~pools~, or an empty string to use no pool"`
	IP            string        `yaml:"ip" type:"keyword" choices:"any 4 6 prefer4 prefer6" default:"any" zero:"unset" doc:"IP versions to use: ~any~, ~4~ (IPv4 only), ~6~ (IPv6 only), ~prefer4~ or ~prefer6~"`
	TLS           TLSSettings   `yaml:"tls"`
	Socks         []SOCKSProxy  `yaml:"socks" doc:"SOCKS5 proxies for outbound connections"`
	Proxy         ProxyProtocol `yaml:"proxy"`
	Timeouts      SMTPTimeouts  `yaml:"timeouts"`
	MaxMessages   int           `yaml:"connection_max_messages" default:"100" min:"1" zero:"unset" doc:"Maximum number of messages sent over one connection"`
	MaxRecipients int           `yaml:"max_rcpt" default:"100" min:"1" subject:"max_rcpt" zero:"unset" doc:"Maximum number of recipients per SMTP transaction. A value above 100 counts as 100"`
	MultiDomain   *bool         `yaml:"multi_domain" default:"true" zero:"unset" doc:"Allows recipients in different domains to share one SMTP transaction"`
	EightBit      string        `yaml:"eight_bit" choices:"convert try leave refuse" default:"convert" zero:"unset" doc:"How 8-bit content is handled if the server lacks 8BITMIME: convert it or bounce, convert it if possible, send it unchanged, or bounce. See [Conversions](transports.md#conversions)"`
	LongLines     string        `yaml:"long_lines" type:"keyword" choices:"leave repair refuse" unset:"~repair~ for unsigned mail from [trusted clients](transports.md#conversions), otherwise ~leave~" doc:"How lines longer than 998 bytes are handled: ~leave~ sends them unchanged, ~repair~ folds or re-encodes them, and ~refuse~ bounces the message"`
	Keepalive     *bool         `yaml:"keepalive" default:"true" zero:"unset" doc:"Enables TCP keepalive on outbound connections"`
}

// RelayLogins lists relay credentials. The first entry whose hosts and condition match is used. A single entry may be
// written without the list.
type RelayLogins []RelayLogin

var _ strict.SingleEntryList = (*RelayLogins)(nil)

// AllowSingleEntry tells package strict that a single entry may be written without the list.
func (RelayLogins) AllowSingleEntry() {}

// RelayLogin holds the credentials for SMTP AUTH at a next hop. User and Password are templates.
type RelayLogin struct {
	Hosts        []string `yaml:"hosts" type:"list of hosts" unset:"every host that a router names, but no MX host" show:"shown" doc:"The only hosts that receive these credentials, written as in a router's ~hosts~ or as ~*.DOMAIN~. Without a port, any port matches. A template matches the hosts that a router obtains from the same template"`
	If           string   `yaml:"if" type:"condition" unset:"always" doc:"Selects the mail that uses these credentials. Variables: ~client~, ~sender~, ~rcpt~, ~message~"`
	User         string   `yaml:"user" type:"template" unset:"required, except for ~EXTERNAL~" doc:"User name for SMTP AUTH. If it evaluates to an empty string, mail is sent without authentication"`
	Password     string   `yaml:"password" type:"template" secret:"password" doc:"Password for SMTP AUTH. If it evaluates to an empty string, the message is deferred. Set only one of ~password~, ~password_file~, ~token_file~ and ~oauth~"`
	PasswordFile string   `yaml:"password_file" path:"file secret" doc:"File whose first line is the password. It must have mode 0600"`
	TokenFile    string   `yaml:"token_file" path:"file secret" doc:"File whose first line is an OAuth access token. It must have mode 0600"`
	OAuth        *OAuth   `yaml:"oauth" doc:"Obtains and renews OAuth access tokens automatically. See [OAuth](providers.md#oauth)"`
	Mechanisms   []string `yaml:"mechanisms" type:"list of keywords" unset:"all that suit the credentials" show:"shown" doc:"SASL mechanisms to use, in order of preference. For passwords, the default order is SCRAM, PLAIN, LOGIN"`
	MinSecurity  string   `yaml:"over" type:"keyword" choices:"verified tls clear" default:"verified" zero:"unset" doc:"Minimum security for sending credentials: ~verified~ (TLS with a verified certificate), ~tls~ (any TLS) or ~clear~ (TLS not required)"`
	Optional     bool     `yaml:"optional" doc:"Delivers without AUTH if the server does not offer it or ~over~ is not met. Any valid certificate then counts as ~verified~, whatever the router's ~tls~ setting"`
	PerHost      bool     `yaml:"per_host" doc:"Selects credentials separately for each host, with only that host in ~site.hosts~. By default, all hosts of a router use the same credentials"`
}

// TLSSettings holds the client certificate, trusted CAs, minimum version and cipher suites.
type TLSSettings struct {
	Cert        string   `yaml:"cert" path:"file" doc:"Client certificate presented to servers that request one"`
	Key         string   `yaml:"key" unset:"required with ~cert~" path:"file secret" doc:"Private key for the client certificate. The file must have mode 0600"`
	Certificate string   `yaml:"certificate" type:"name" show:"shown" doc:"Name of an [ACME certificate](security.md#acme-certificates) to present instead of ~cert~. Mail is deferred until it has been issued"`
	CA          string   `yaml:"ca" unset:"system CAs" path:"file" doc:"CA certificates used to verify remote SMTP servers. The hosts that a router names must then pass verification, unless it sets ~tls~"`
	MinVersion  string   `yaml:"min" type:"~1.2~, ~1.3~" default:"1.2" zero:"unset" show:"shown" doc:"Minimum TLS version for outbound connections. See [Legacy servers](security.md#legacy-servers)"`
	Ciphers     []string `yaml:"ciphers" type:"list of names" unset:"all supported suites" show:"shown" doc:"TLS 1.2 cipher suites to offer, by IANA name"`
	Implicit    bool     `yaml:"implicit" doc:"Uses TLS from the first byte instead of STARTTLS on every port, not only on port 465"`
}

// SOCKSProxy is a SOCKS5 server.
type SOCKSProxy struct {
	Address      string `yaml:"address" type:"address:port" required:"true" show:"shown" doc:"IP address and port of the SOCKS5 proxy"`
	Weight       int    `yaml:"weight" default:"1" min:"1" zero:"unset" doc:"Relative share of the connections that use this proxy"`
	User         string `yaml:"user" doc:"User name for the SOCKS5 proxy"`
	PasswordFile string `yaml:"password_file" unset:"required with ~user~" path:"file secret" doc:"File that contains the proxy password. It must have mode 0600"`
}

// ProxyProtocol configures the PROXY protocol on outbound connections.
type ProxyProtocol struct {
	Version int    `yaml:"version" type:"~1~, ~2~" min:"1" max:"2" subject:"the PROXY protocol version" zero:"unset" doc:"Sends a PROXY protocol header of this version on outbound connections"`
	Server  string `yaml:"server" type:"address:port" show:"shown" doc:"Outbound proxy to connect to instead of the destination host. The PROXY header gives it the destination address and, if ~source~ or ~pool~ is set, the source address"`
}

// SMTPTimeouts limits the phases of a session. Zero selects the default (RFC 5321, section 4.5.3.2).
type SMTPTimeouts struct {
	Connect  value.Duration `yaml:"connect" default:"30s" zero:"unset" doc:"Timeout for establishing the TCP connection"`
	Greeting value.Duration `yaml:"greeting" default:"5m" zero:"unset" doc:"Timeout for the server's 220 greeting"`
	Hello    value.Duration `yaml:"hello" default:"5m" zero:"unset" doc:"Timeout for the reply to EHLO"`
	TLS      value.Duration `yaml:"tls" default:"1m" zero:"unset" doc:"Timeout for STARTTLS and the TLS handshake"`
	Mail     value.Duration `yaml:"mail" default:"5m" zero:"unset" doc:"Timeout for the reply to MAIL FROM"`
	Rcpt     value.Duration `yaml:"rcpt" default:"5m" zero:"unset" doc:"Timeout for the reply to RCPT TO"`
	Data     value.Duration `yaml:"data" default:"2m" zero:"unset" doc:"Timeout for the reply to DATA"`
	Block    value.Duration `yaml:"block" default:"3m" zero:"unset" doc:"Timeout for sending each block of message content"`
	Dot      value.Duration `yaml:"dot" default:"10m" zero:"unset" doc:"Timeout for the reply to the final dot that ends the message"`
}

// AddressPool is a set of source addresses across which outbound mail is spread.
type AddressPool struct {
	Name      string        `yaml:"name" type:"name" required:"true" show:"shown" doc:"Name by which ~transports[].smtp.pool~ refers to this pool"`
	Addresses []PoolAddress `yaml:"addresses" required:"true" missing:"the pool has no addresses" doc:"Members of the pool. Each is a source address with its own EHLO name and share of the mail" hint:"for example: addresses: [{name: a, source: [192.0.2.10], helo: a.example}]"`
}

// PoolAddress is one sending identity in a pool: source IP addresses and a HELO name.
type PoolAddress struct {
	Name   string   `yaml:"name" type:"name" required:"true" show:"shown" doc:"Name of the pool member. It appears in the destination names that ~quorumta site~ shows"`
	Source []string `yaml:"source" type:"list of IP addresses" required:"true" show:"shown" doc:"Source IP address, or one IPv4 and one IPv6 address" hint:"for example: source: [192.0.2.10]"`
	Helo   string   `yaml:"helo" type:"name" unset:"~hostname~" show:"shown" doc:"Host name sent in EHLO from this address"`
	Weight int      `yaml:"weight" default:"1" min:"1" zero:"unset" doc:"Relative share of the pool's mail that is sent from this address"`
	Nodes  []string `yaml:"nodes" type:"list of names" unset:"nodes that have the address on an interface" show:"shown" doc:"Nodes that can send from this address"`
	WarmUp *WarmUp  `yaml:"warm_up" doc:"Warms up a new IP address by raising its daily volume gradually. Write ~{}~ for the defaults. See [IP warm-up](providers.md#ip-warm-up)"`
}

// ResolvePaths makes the file paths absolute, relative to dir.
func (s *SMTPTransport) ResolvePaths(dir string) { schema.ResolvePaths(s, dir) }

// Check validates the SMTP transport settings and reports errors to c.
func (s *SMTPTransport) Check(c sectionChecker) {
	for i := range s.Auth {
		s.Auth[i].check(c, "auth["+strconv.Itoa(i)+"]", s.TLS.Cert != "" || s.TLS.Certificate != "")
		if s.Auth[i].OAuth != nil && slices.ContainsFunc(s.Auth, func(l RelayLogin) bool { return l.PerHost }) {
			c.AddError("auth["+strconv.Itoa(i)+"]", "\"per_host\" and \"oauth\" cannot be used in the same transport",
				"define a separate transport for each provider and list them in the router's upstreams")
		}
	}
	for path, expr := range map[string]string{"helo": s.Helo, "source": s.Source, "pool": s.Pool} {
		if expr != "" {
			c.CheckStringExpression(path, expr)
		}
	}
	if s.Source != "" && s.Pool != "" {
		c.AddError("source", "\"source\" and \"pool\" cannot both be set", "remove \"source\" to use the pool's addresses")
	}
	s.TLS.check(c)
	for i := range s.Socks {
		s.Socks[i].check(c, "socks["+strconv.Itoa(i)+"]")
	}
	s.Proxy.check(c)
}

// saslMechanisms are the supported SASL mechanisms.
var saslMechanisms = []string{
	"SCRAM-SHA-256-PLUS", "SCRAM-SHA-256", "SCRAM-SHA-1-PLUS", "SCRAM-SHA-1", "OAUTHBEARER", "XOAUTH2", "PLAIN", "LOGIN", "EXTERNAL",
}

// check validates an auth entry. hasCertificate is true if the transport has a client certificate.
func (l *RelayLogin) check(c sectionChecker, path string, hasCertificate bool) {
	if l.If != "" {
		c.CheckCondition(path+".if", l.If)
	}
	l.checkHosts(c, path+".hosts")
	onlyExternal := len(l.Mechanisms) > 0
	for i, name := range l.Mechanisms {
		c.CheckChoice(path+".mechanisms["+strconv.Itoa(i)+"]", name, saslMechanisms...)
		onlyExternal = onlyExternal && name == "EXTERNAL"
	}
	secretCount := 0
	for _, isSet := range []bool{l.Password != "", l.PasswordFile != "", l.TokenFile != "", l.OAuth != nil} {
		if isSet {
			secretCount++
		}
	}
	switch {
	case secretCount > 1:
		c.AddError(path, "this auth entry has more than one password or token", "keep only one of password, password_file, token_file and oauth")
	case secretCount == 0 && !(onlyExternal && hasCertificate):
		c.AddError(path, "this auth entry has no password or token",
			"set password_file, token_file, oauth or password, or use a client certificate with tls: {cert: …, key: …} and mechanisms: [EXTERNAL]")
	case l.User == "" && !onlyExternal:
		c.AddError(path, "the key \"user\" is missing", "set it to the user name for SMTP AUTH")
	}
	checkSectionSecretFile(c, path+".password_file", l.PasswordFile)
	checkSectionSecretFile(c, path+".token_file", l.TokenFile)
	if l.OAuth != nil {
		l.OAuth.check(c, path+".oauth", l)
	}
}

// checkHosts validates the hosts that an auth entry names.
func (l *RelayLogin) checkHosts(c sectionChecker, path string) {
	if l.Hosts != nil && len(l.Hosts) == 0 {
		c.AddError(path, "\"hosts\" is empty", "list the servers that these credentials belong to")
	}
	for i, entry := range l.Hosts {
		if netutil.ParseHost(entry).Template != "" {
			continue
		}
		name, wildcard := strings.CutPrefix(strings.ToLower(entry), "*.")
		if !wildcard {
			name = strings.TrimSuffix(name, "/mx")
		}
		if strings.HasPrefix(name, "[") && strings.HasSuffix(name, "]") { // as in Postfix, and in a router's hosts
			name = name[1 : len(name)-1]
		}
		if err := value.CheckHost(name); err != nil {
			c.AddError(path+"["+strconv.Itoa(i)+"]", strconv.Quote(entry)+" is not a valid host", "write it as in the router's hosts, or as *.DOMAIN")
		}
	}
}

// checkSectionSecretFile verifies that a file, if one is named, exists and is private. It does not read the file.
func checkSectionSecretFile(c sectionChecker, path, name string) {
	if name == "" {
		return
	}
	info, err := os.Stat(name)
	switch {
	case err != nil:
		c.AddError(path, "cannot read "+name, strict.PathHint(err))
	case textfile.IsExposed(info):
		c.AddError(path, fmt.Sprintf("%s is accessible to other users (mode %o)", name, info.Mode().Perm()), "restrict it with chmod 600")
	}
}

// check validates the TLS settings of an SMTP transport.
func (t *TLSSettings) check(c sectionChecker) {
	if (t.Cert == "") != (t.Key == "") {
		c.AddError("tls", "a client certificate requires both \"cert\" and \"key\"", "")
	}
	if t.Cert != "" && t.Certificate != "" {
		c.AddError("tls", "\"cert\" and \"certificate\" cannot both be set", "use \"cert\" for a file, or \"certificate\" for an ACME certificate")
	}
	checkSectionSecretFile(c, "tls.key", t.Key)
	for path, name := range map[string]string{"tls.cert": t.Cert, "tls.ca": t.CA} {
		if name == "" {
			continue
		}
		if _, err := os.Stat(name); err != nil {
			c.AddError(path, "cannot read "+name, strict.PathHint(err))
		}
	}
	t.CheckClientMinimum(c)
}

// CheckClientMinimum validates the minimum TLS version and the cipher suites for outbound connections.
func (t *TLSSettings) CheckClientMinimum(c sectionChecker) {
	t.checkVersionAndCiphers(c, nil, "1.2", "1.3")
}

// CheckServer validates the minimum TLS version and the cipher suites of a listener. Obsolete ones are allowed
// if named explicitly, because legacy devices need them.
func (t *TLSSettings) CheckServer(c sectionChecker) {
	t.checkVersionAndCiphers(c, legacyCipherSuites(), "1.0", "1.1", "1.2", "1.3")
}

// checkVersionAndCiphers verifies that MinVersion is one of versions and that each cipher suite is either secure or
// listed in extraSuites.
func (t *TLSSettings) checkVersionAndCiphers(c sectionChecker, extraSuites []*tls.CipherSuite, versions ...string) {
	c.CheckChoice("tls.min", t.MinVersion, append([]string{""}, versions...)...)
	known := slices.Collect(cipherSuiteNames)
	for _, s := range extraSuites {
		known = append(known, s.Name)
	}
	for i, name := range t.Ciphers {
		c.CheckChoice("tls.ciphers["+strconv.Itoa(i)+"]", name, known...)
	}
	if t.MinVersion == "1.3" && len(t.Ciphers) > 0 {
		c.AddError("tls.ciphers", "cipher suites cannot be configured for TLS 1.3", "remove \"ciphers\", or set \"min\" to 1.2")
	}
}

// legacyCipherSuites returns the insecure suites that legacy devices need, most of which lack forward secrecy.
// RC4 is excluded because RFC 7465 forbids it.
func legacyCipherSuites() []*tls.CipherSuite {
	return slices.DeleteFunc(tls.InsecureCipherSuites(), func(s *tls.CipherSuite) bool { return strings.Contains(s.Name, "RC4") })
}

// WeakSettings returns the obsolete TLS version and cipher suites that t enables, separated by commas, or "" if there
// are none.
func (t *TLSSettings) WeakSettings() string {
	var weak []string
	if t.MinVersion == "1.0" || t.MinVersion == "1.1" {
		weak = append(weak, "TLS "+t.MinVersion)
	}
	for _, s := range legacyCipherSuites() {
		if slices.Contains(t.Ciphers, s.Name) {
			weak = append(weak, s.Name)
		}
	}
	return strings.Join(weak, ", ")
}

// cipherSuiteNames yields the names of the secure TLS 1.2 cipher suites.
func cipherSuiteNames(yield func(string) bool) {
	for _, s := range tls.CipherSuites() {
		if s.SupportedVersions[0] == tls.VersionTLS12 || len(s.SupportedVersions) > 1 {
			if !yield(s.Name) {
				return
			}
		}
	}
}

// CipherSuiteIDs returns the IDs of the configured cipher suites, or nil for the default set.
func (t *TLSSettings) CipherSuiteIDs() []uint16 {
	var ids []uint16
	for _, s := range slices.Concat(tls.CipherSuites(), legacyCipherSuites()) {
		if slices.Contains(t.Ciphers, s.Name) {
			ids = append(ids, s.ID)
		}
	}
	return ids
}

// MinVersionID returns the crypto/tls constant for the minimum version, or 0 if none is set.
func (t *TLSSettings) MinVersionID() uint16 {
	return map[string]uint16{"1.0": tls.VersionTLS10, "1.1": tls.VersionTLS11, "1.2": tls.VersionTLS12, "1.3": tls.VersionTLS13}[t.MinVersion]
}

// check validates the settings of a SOCKS5 server.
func (s *SOCKSProxy) check(c sectionChecker, path string) {
	if _, err := netip.ParseAddrPort(s.Address); err != nil {
		c.AddError(path+".address", strconv.Quote(s.Address)+" is not a valid IP address and port", "use the form 10.0.0.1:1080 (host names are not supported)")
	}
	if (s.User == "") != (s.PasswordFile == "") {
		c.AddError(path, "SOCKS authentication requires both \"user\" and \"password_file\"", "")
	}
	checkSectionSecretFile(c, path+".password_file", s.PasswordFile)
}

// check validates the outbound PROXY protocol settings.
func (p *ProxyProtocol) check(c sectionChecker) {
	if p.Server == "" {
		return
	}
	if _, err := netip.ParseAddrPort(p.Server); err != nil {
		c.AddError("proxy.server", strconv.Quote(p.Server)+" is not a valid IP address and port", "use the form 10.0.0.1:2525")
	}
	if p.Version == 0 {
		c.AddError("proxy", "the PROXY protocol version is missing", "add version: 1 or version: 2")
	}
}

// Check validates the pool and its addresses and reports errors to c.
func (p *AddressPool) Check(c sectionChecker) {
	seen := map[string]bool{}
	for i := range p.Addresses {
		a := &p.Addresses[i]
		path := "addresses[" + strconv.Itoa(i) + "]"
		if a.Name != "" && seen[a.Name] {
			c.AddError(path+".name", "the name "+a.Name+" is used more than once in this list", "")
		}
		seen[a.Name] = true
		a.check(c, path)
	}
	p.checkWarmUp(c)
}

// check validates the source addresses, weight and HELO name of a pool entry.
func (a *PoolAddress) check(c sectionChecker, path string) {
	// seenFamilies is keyed by whether an address is IPv4.
	seenFamilies := map[bool]bool{}
	for i, text := range a.Source {
		at := path + ".source[" + strconv.Itoa(i) + "]"
		addr, err := netip.ParseAddr(text)
		switch {
		case err != nil:
			c.AddError(at, strconv.Quote(text)+" is not a valid IP address", "")
		case seenFamilies[addr.Unmap().Is4()]:
			c.AddError(at, "\"source\" can contain only one IPv4 and one IPv6 address", "add a separate pool entry for each additional address")
		}
		seenFamilies[addr.Unmap().Is4()] = true
	}
	if a.Helo != "" && (strings.ContainsFunc(a.Helo, func(r rune) bool { return r <= ' ' || r >= 0x7f }) || len(a.Helo) > 253) {
		c.AddError(path+".helo", strconv.Quote(a.Helo)+" is not a valid host name", "")
	}
}
