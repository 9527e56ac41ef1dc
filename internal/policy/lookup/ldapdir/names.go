package ldapdir

import (
	"fmt"

	"github.com/go-ldap/ldap/v3"
)

// CheckNames returns an error if base is not a valid distinguished name.
func CheckNames(base string) error {
	if _, err := ldap.ParseDN(base); err != nil {
		return fmt.Errorf("base %q is not a distinguished name such as ou=people,dc=corp,dc=example: %w", base, err)
	}
	return nil
}
