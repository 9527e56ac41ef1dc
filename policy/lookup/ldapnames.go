package lookup

import (
	"fmt"

	"github.com/go-ldap/ldap/v3"
)

// CheckDN returns an error if base is not a valid distinguished name.
func CheckDN(base string) error {
	if _, err := ldap.ParseDN(base); err != nil {
		return fmt.Errorf("the search base %q is not a valid distinguished name (%w); use a form such as ou=people,dc=corp,dc=example", base, err)
	}
	return nil
}
