package value

import (
	"strings"
)

// Login configures an authentication backend. Exactly one of Password, Dovecot, LDAP, Saslauthd, Command and
// Certificate is set.
type Login struct {
	Name string `yaml:"name"`
	// Password is an expression over login that finds a hash. Plain lets clear text count.
	Password string `yaml:"password"`
	Plain    bool   `yaml:"plain"`
	// Dovecot are its auth sockets.
	Dovecot Sockets    `yaml:"dovecot"`
	LDAP    *LoginLDAP `yaml:"ldap"`
	// Saslauthd is its socket.
	Saslauthd string `yaml:"saslauthd"`
	// Command is a program with its arguments.
	Command []string `yaml:"command"`
	// Certificate takes the name in a client's certificate for its login.
	Certificate bool `yaml:"certificate"`
	// Senders is an expression over address that finds the logins that may use it; ""
	// means that all may.
	Senders string `yaml:"senders"`
	// Timeout is for one question; 0 means 20 s.
	Timeout Duration `yaml:"timeout"`
}

// LoginLDAP configures authentication by binding to an LDAP directory as the user.
type LoginLDAP struct {
	Servers  []string `yaml:"servers"`
	StartTLS bool     `yaml:"starttls"`
	// CA is a file of roots to be trusted in the place of the system's.
	CA string `yaml:"ca"`
	// DN is the entry's name, with %s, %u and %d as in Filter; without it the entry is
	// searched for.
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
