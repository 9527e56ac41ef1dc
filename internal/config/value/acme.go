package value

import (
	"net/url"
	"regexp"
	"strconv"
)

// ACME has a CA on the internet sign certificates of the listeners (RFC 8555).
type ACME struct {
	// Directory is where the CA is asked.
	Directory string `yaml:"directory"`
	// Contact is whom the CA tells of trouble; "" for nobody.
	Contact string `yaml:"contact"`
	// Terms is "accepted" once the operator has read the CA's.
	Terms string `yaml:"terms"`
	// CA signs the certificate of the CA's own server; "" means the system's roots.
	CA string `yaml:"ca"`
	// Account is one that there is at the CA already; nil: it needs none.
	Account      *Account `yaml:"account"`
	Certificates []Issued `yaml:"certificates"`
}

// Account is an account at a CA to which that of ACME is bound.
type Account struct {
	ID string `yaml:"id"`
	// KeyFile holds the key that the CA gave, in base64url.
	KeyFile string `yaml:"key_file"`
}

// Issued is a certificate that the CA signs.
type Issued struct {
	Name  string   `yaml:"name"`
	Names []string `yaml:"names"`
}

// Challenges are the ports at which a node proves to the CA that names lead to it; "" for none.
type Challenges struct {
	// HTTP answers http-01, TLS answers tls-alpn-01.
	HTTP string `yaml:"http"`
	TLS  string `yaml:"tls"`
}

// Files are the paths that are set, by their keys.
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

// whole is a host name with a domain, as CAs take it.
var whole = regexp.MustCompile(`^([a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?\.)+[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$`)

// Check tells fault what is wrong.
func (a *ACME) Check(fault func(key, what, hint string)) {
	if u, err := url.Parse(a.Directory); err != nil || u.Scheme != "https" || u.Host == "" {
		fault("directory", "acme.directory must be the HTTPS URL of an ACME directory", "for Let's Encrypt, use https://acme-v02.api.letsencrypt.org/directory")
	}
	if a.Terms != "accepted" {
		fault("terms", "the CA's terms of service have not been accepted", "read them, then set terms: accepted")
	}
	if a.Account != nil && (a.Account.ID == "" || a.Account.KeyFile == "") {
		fault("account", "acme.account requires both id and key_file", "use the external account binding credentials issued by the CA")
	}
	if len(a.Certificates) == 0 {
		fault("certificates", "acme.certificates is missing", "for example: certificates: [{name: mx, names: [mx1.corp.example]}]")
	}
	for i, x := range a.Certificates {
		path := "certificates[" + strconv.Itoa(i) + "]"
		if len(x.Names) == 0 {
			fault(path, "the certificate has no host names", "for example: names: [mx1.corp.example]")
		}
		for j, name := range x.Names {
			if !whole.MatchString(name) || len(name) > 253 {
				fault(path+".names["+strconv.Itoa(j)+"]", strconv.Quote(name)+" is not a valid name for an ACME certificate", "use a fully qualified host name in lowercase (wildcards are not supported)")
			}
		}
	}
}

// Signs reports whether there is a certificate of that name.
func (a *ACME) Signs(name string) bool {
	for i := range a.certificates() {
		if name != "" && a.Certificates[i].Name == name {
			return true
		}
	}
	return false
}

// certificates may be asked for of a section that is not there.
func (a *ACME) certificates() []Issued {
	if a == nil {
		return nil
	}
	return a.Certificates
}

// Unanswered warns of a node that does not answer the CA; "" where it does.
func (a *ACME) Unanswered(at Challenges) string {
	if a == nil || at != (Challenges{}) {
		return ""
	}
	return `acme is configured, but this node does not answer ACME challenges, so validation fails for names that resolve to it; add tls: {acme: {http: ":80"}}`
}
