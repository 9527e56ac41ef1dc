package value

import (
	"net"
	"net/url"
	"path/filepath"
	"strconv"
	"strings"

	"quorumta/internal/lazyregexp"
)

// ACME configures the listener certificates that are obtained from an ACME CA (RFC 8555).
type ACME struct {
	Directory    string            `yaml:"directory" type:"URL" required:"true" show:"url" doc:"Directory URL of the ACME CA"`
	Contact      string            `yaml:"contact" show:"shown" doc:"Contact email address for the ACME account"`
	Terms        string            `yaml:"terms" type:"~accepted~" required:"true" show:"shown" doc:"Confirms that you have read and accept the CA's terms of service"`
	CA           string            `yaml:"ca" unset:"system CAs" path:"file" doc:"CA certificates used to verify the ACME server"`
	Account      *ACMEAccount      `yaml:"account" doc:"External account binding (EAB), for CAs that require an existing account"`
	DNS          *ACMEDNS          `yaml:"dns" doc:"Proves control of the names with DNS records (dns-01), so that the CA need not reach any node. Set either ~server~ or ~command~"`
	Certificates []ACMECertificate `yaml:"certificates" required:"true" doc:"Certificates to request from the CA" hint:"for example: certificates: [{name: mx, names: [mx1.corp.example]}]"`
}

// ACMEDNS configures how dns-01 challenges are published.
type ACMEDNS struct {
	Server  string   `yaml:"server" type:"host or host:port" show:"shown" doc:"Primary name server that accepts dynamic updates (RFC 2136) over TCP"`
	KeyFile string   `yaml:"key_file" unset:"required with ~server~" path:"file secret" doc:"TSIG key for the updates, as written by BIND's ~tsig-keygen~ or Knot's ~keymgr -t~, or as ~ALGORITHM:NAME:SECRET~. The file must have mode 0600"`
	Command []string `yaml:"command" type:"list of strings" path:"program" doc:"Program that changes the DNS, with the node's user and environment. Three arguments are appended: ~present~ or ~cleanup~, the record's name with a final dot, and its text"`
	Alias   string   `yaml:"alias" type:"name" unset:"~_acme-challenge.NAME~ for each name" show:"shown" doc:"Name at which all records are published, if each ~_acme-challenge.NAME~ is a CNAME record that points to it"`
	Check   []string `yaml:"check" type:"list of hosts" show:"shown" doc:"Name servers, usually the zone's public ones, that must serve a record before the CA is asked to validate it. They have 10 minutes"`
	Wait    Duration `yaml:"wait" default:"30s" max:"1h" doc:"Additional time for the records to reach all name servers"`
}

// ACMEAccount holds the credentials for external account binding.
type ACMEAccount struct {
	ID      string `yaml:"id" required:"true" missing:"acme.account requires both \"id\" and \"key_file\"" doc:"EAB key ID issued by the CA" hint:"use the external account binding credentials issued by the CA"`
	KeyFile string `yaml:"key_file" required:"true" path:"file secret" missing:"acme.account requires both \"id\" and \"key_file\"" doc:"File that contains the EAB key as issued by the CA (base64url). It must have mode 0600" hint:"use the external account binding credentials issued by the CA"`
}

// ACMECertificate is a certificate to request from the CA.
type ACMECertificate struct {
	Name  string   `yaml:"name" type:"name" required:"true" show:"shown" doc:"Name by which listeners and transports refer to this certificate"`
	Names []string `yaml:"names" type:"list of names" required:"true" show:"shown" doc:"Host names that the certificate covers. Without ~acme.dns~, each must resolve to nodes of this cluster. With it, wildcards such as ~*.corp.example~ are allowed" hint:"for example: names: [mx1.corp.example]"`

	RotateKey bool `yaml:"rotate_key" doc:"Generates a new key for every renewal, which breaks TLSA records for the key"`
}

// ChallengeListeners holds the addresses on which a node answers ACME challenges. An empty address disables that
// challenge type.
type ChallengeListeners struct {
	HTTP string `yaml:"http" type:"host:port" show:"shown" doc:"Address on which this node answers ACME http-01 challenges, usually ~\":80\"~" json:"HTTP"`
	TLS  string `yaml:"tls" type:"host:port" show:"shown" doc:"Address on which this node answers ACME tls-alpn-01 challenges, usually ~\":443\"~" json:"TLS"`
}

// Files returns pointers to the file paths that are set, by configuration key.
func (a *ACME) Files() map[string]*string {
	all := map[string]*string{}
	if a.CA != "" {
		all["ca"] = &a.CA
	}
	if a.Account != nil && a.Account.KeyFile != "" {
		all["account.key"] = &a.Account.KeyFile
	}
	return all
}

// qualifiedHostName matches a lowercase, fully qualified host name.
var qualifiedHostName = lazyregexp.New(`^([a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?\.)+[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$`)

// Check validates the acme section and calls addError for each error.
func (a *ACME) Check(addError func(key, message, hint string)) {
	if u, err := url.Parse(a.Directory); err != nil || u.Scheme != "https" || u.Host == "" {
		addError("directory", "acme.directory must be the HTTPS URL of an ACME directory",
			"for Let's Encrypt, use https://acme-v02.api.letsencrypt.org/directory")
	}
	if a.Terms != "accepted" {
		addError("terms", "the CA's terms of service have not been accepted", "read them, then set \"terms: accepted\"")
	}
	if a.DNS != nil {
		a.DNS.check(addError)
	}
	for i, x := range a.Certificates {
		path := "certificates[" + strconv.Itoa(i) + "]"
		for j, name := range x.Names {
			host, wildcard := strings.CutPrefix(name, "*.")
			if !qualifiedHostName.MatchString(host) || len(name) > 253 || (wildcard && a.DNS == nil) {
				addError(path+".names["+strconv.Itoa(j)+"]", strconv.Quote(name)+" is not a valid name for an ACME certificate",
					"use a fully qualified host name in lowercase (wildcards are not supported without acme.dns)")
			}
		}
	}
}

// recordName matches the name of a DNS record.
var recordName = lazyregexp.New(`^([\w-]{1,63}\.)+[\w-]{1,63}\.?$`)

// check validates the acme.dns section.
func (d *ACMEDNS) check(addError func(key, message, hint string)) {
	switch {
	case (d.Server == "") == (len(d.Command) == 0):
		addError("dns", "acme.dns requires exactly one of \"server\" and \"command\"", "for example: dns: {server: ns1.corp.example, key_file: acme.tsig}")
	case (d.Server == "") != (d.KeyFile == ""):
		addError("dns", "\"server\" and \"key_file\" must be set together", "create a key with tsig-keygen or keymgr -t, and allow it to update TXT records")
	case d.Server == "" && !filepath.IsAbs(d.Command[0]):
		addError("dns.command", "the program must be given by its absolute path", "")
	}
	checkServer := func(key, server string) {
		if !isNameServer(server) {
			addError(key, strconv.Quote(server)+" is not the address of a name server",
				"write a host name or IP address, with an optional port, as in ns1.corp.example:53")
		}
	}
	if d.Server != "" {
		checkServer("dns.server", d.Server)
	}
	for i, server := range d.Check {
		checkServer("dns.check["+strconv.Itoa(i)+"]", server)
	}
	if d.Alias != "" && !recordName.MatchString(d.Alias) {
		addError("dns.alias", strconv.Quote(d.Alias)+" is not a valid DNS name", "use the target of the CNAME records")
	}
}

// isNameServer reports whether text is a host name or IP address, with an optional port.
func isNameServer(text string) bool {
	if host, port, err := net.SplitHostPort(text); err == nil {
		if n, err := strconv.ParseUint(port, 10, 16); err != nil || n == 0 {
			return false
		}
		text = host
	}
	return net.ParseIP(strings.Trim(text, "[]")) != nil || IsHostName(strings.TrimSuffix(text, "."))
}

// HasCertificate reports whether the section defines a certificate with that name. a may be nil.
func (a *ACME) HasCertificate(name string) bool {
	for i := range a.certificates() {
		if name != "" && a.Certificates[i].Name == name {
			return true
		}
	}
	return false
}

// certificates returns the configured certificates, or nil if a is nil.
func (a *ACME) certificates() []ACMECertificate {
	if a == nil {
		return nil
	}
	return a.Certificates
}

// ChallengeWarning returns a warning if ACME is configured but the node has no way to answer challenges, and ""
// otherwise.
func (a *ACME) ChallengeWarning(listeners ChallengeListeners) string {
	if a == nil || a.DNS != nil || listeners != (ChallengeListeners{}) {
		return ""
	}
	return `acme is configured, but this node does not answer ACME challenges, so validation fails for any name that points to this node; add tls: {acme: {http: ":80"}}`
}
