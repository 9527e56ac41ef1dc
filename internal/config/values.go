package config

import (
	"fmt"

	"quorumta/mail"
)

// Address is a mail address.
type Address mail.Address

// Parse sets a from an email address, which must have a domain.
func (a *Address) Parse(s string) error {
	v, err := mail.ParseAddress(s)
	if err != nil || v.Domain == "" {
		return fmt.Errorf("%q is not a valid email address with a domain", s)
	}
	*a = Address(v)
	return nil
}
