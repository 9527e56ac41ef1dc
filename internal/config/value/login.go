package value

import (
	"strings"
)

// Login configures an authentication backend. Exactly one of Password, Dovecot, LDAP, Saslauthd, Command and
// Certificate is set.
type Login struct {
	Name string `yaml:"name"`
	// Password is an expression that returns the user's password hash. Plain allows it to return plaintext.
	Password string `yaml:"password"`
	Plain    bool   `yaml:"plain"`
	// Dovecot lists Dovecot's auth sockets.
	Dovecot Sockets    `yaml:"dovecot"`
	LDAP    *LoginLDAP `yaml:"ldap"`
	// Saslauthd is the path of saslauthd's socket.
	Saslauthd string `yaml:"saslauthd"`
	// Command is a program with its arguments.
	Command []string `yaml:"command"`
	// Certificate uses the name in the client's certificate as the user name.
	Certificate bool `yaml:"certificate"`
	// Senders is an expression for the users who may send from an address; "" allows all.
	Senders string `yaml:"senders"`
	// Timeout limits one authentication request; 0 means 20 s.
	Timeout Duration `yaml:"timeout"`
}

// LoginLDAP configures authentication by binding to an LDAP directory as the user.
type LoginLDAP struct {
	Servers  []string `yaml:"servers"`
	StartTLS bool     `yaml:"starttls"`
	// CA is a file of CA certificates to trust instead of the system's.
	CA string `yaml:"ca"`
	// DN is a template for the user's DN, with %s, %u and %d as in Filter. If empty, the DN is found by a
	// search.
	DN           string `yaml:"dn"`
	BindDN       string `yaml:"bind_dn"`
	PasswordFile string `yaml:"password_file"`
	Base         string `yaml:"base"`
	Scope        string `yaml:"scope"`
	Filter       string `yaml:"filter"`
}

// Sockets is a list of socket paths or host:port addresses, written with spaces between them.
type Sockets []string

// Parse sets s from a space-separated list of addresses.
func (s *Sockets) Parse(text string) error {
	*s = strings.Fields(text)
	return nil
}
