package value

import (
	"strings"
)

// Login configures an authentication backend. Exactly one of Password, Dovecot, LDAP, Saslauthd, Command and
// Certificate is set.
type Login struct {
	Name        string     `yaml:"name" type:"name" required:"true" show:"shown" doc:"Name by which ~listeners[].logins~ and ~web.logins~ refer to this backend"`
	Password    string     `yaml:"password" type:"expression" secret:"hash" preview:"evaluated" doc:"Returns the user's password hash, usually from a lookup table. Variables: ~login~, ~login.local~, ~login.domain~"`
	Plain       bool       `yaml:"plain" doc:"Allows ~password~ to return a plaintext password instead of a hash"`
	Dovecot     Sockets    `yaml:"dovecot" type:"string" path:"socket" show:"url" doc:"Authenticates through Dovecot at this socket of its ~service auth~ (a path or host:port). Separate multiple sockets with spaces"`
	LDAP        *LoginLDAP `yaml:"ldap" doc:"Authenticates by binding to an LDAP directory as the user"`
	Saslauthd   string     `yaml:"saslauthd" path:"socket" doc:"Authenticates through Cyrus saslauthd at this socket, with the service name ~smtp~. Run saslauthd with ~-r~ if user names contain a domain"`
	Command     []string   `yaml:"command" type:"list of strings" path:"program" doc:"Program and arguments that check a login, as the node's user. It reads the user name and password as two lines of input, finds the client's IP address in ~CLIENT_ADDRESS~, and exits with 0 (valid) or 1 (invalid)"`
	Certificate bool       `yaml:"certificate" doc:"Authenticates clients by their TLS certificate (SASL EXTERNAL). The name in the certificate becomes the user name"`
	ExactNames  bool       `yaml:"exact_names" doc:"Makes rules match only the user name that ~dovecot~, ~saslauthd~ or ~command~ reports, as in Postfix. If the backend ignores domains, ~bob@anything~ then escapes rules and limits for ~bob~"`
	Senders     string     `yaml:"senders" type:"expression" unset:"no restriction" preview:"evaluated" doc:"Returns the users who may send from the address in the variable ~address~, separated by commas or spaces, like ~smtpd_sender_login_maps~ in Postfix"`
	Timeout     Duration   `yaml:"timeout" default:"20s" max:"1m" zero:"unset" doc:"Timeout for one authentication request. Dovecot delays its response to a wrong password by up to 17 s" hint:"use a shorter timeout, because SMTP clients may not wait longer"`
}

// IsPath tells package schema which of Dovecot's addresses are sockets.
func (*Login) IsPath(key, value string) bool { return key != "dovecot" || strings.Contains(value, "/") }

// LoginLDAP configures authentication by binding to an LDAP directory as the user.
type LoginLDAP struct {
	Servers      []string `yaml:"servers" type:"list of URLs" required:"true" show:"url" doc:"LDAP servers (~ldap://~, ~ldaps://~ or ~ldapi://~), tried in order" hint:"for example: servers: [ldaps://ldap.corp.example]"`
	StartTLS     bool     `yaml:"starttls" unset:"~true~ if ~ca~ is set, otherwise ~false~" doc:"Uses STARTTLS on ~ldap://~ connections"`
	CA           string   `yaml:"ca" unset:"system CAs" path:"file" doc:"CA certificates used to verify the LDAP servers"`
	DN           string   `yaml:"dn" show:"shown" doc:"Template for the user's DN: ~%s~ is the user name, ~%u~ its local part and ~%d~ its domain. Active Directory also accepts ~%u@corp.example~ or ~%s~. If unset, the DN is found with ~base~ and ~filter~"`
	BindDN       string   `yaml:"bind_dn" unset:"anonymous bind" doc:"DN to bind as when searching for the user's entry"`
	PasswordFile string   `yaml:"password_file" unset:"required with ~bind_dn~" path:"file secret" doc:"File that contains the password for ~bind_dn~. It must have mode 0600"`
	Base         string   `yaml:"base" unset:"the directory root" show:"shown" doc:"Base DN of the search for the user's entry"`
	Scope        string   `yaml:"scope" choices:"sub one base" default:"sub" zero:"unset" doc:"Scope of the search for the user's entry"`
	Filter       string   `yaml:"filter" unset:"required unless ~dn~ is set" show:"shown" doc:"Search filter that finds the user's entry: ~%s~ is the user name, ~%u~ its local part and ~%d~ its domain"`

	LoginAttribute string `yaml:"login_attribute" unset:"the name that the client gave" show:"shown" doc:"Attribute whose value becomes ~client.login~, such as ~userPrincipalName~. Set it if ~filter~ finds a user by several names, so that rules apply to all of them"`
	WindowsDomain  string `yaml:"windows_domain" show:"shown" doc:"NetBIOS name of the Active Directory domain, such as ~CORP~. Clients may put it and a backslash before their user name"`
}

// Sockets is a list of socket paths or host:port addresses, written with spaces between them.
type Sockets []string

// Parse sets s from a space-separated list of addresses.
func (s *Sockets) Parse(text string) error {
	*s = strings.Fields(text)
	return nil
}
