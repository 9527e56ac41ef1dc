package config

import (
	"errors"

	"quorumta/mail"
)

// Address is a mail address.
type Address mail.Address

// Parse sets a from an email address, which must have a domain.
func (a *Address) Parse(s string) error {
	v, err := mail.ParseAddress(s)
	if err != nil || v.Domain == "" {
		return errors.New("expected an email address with a domain, such as ann@corp.example")
	}
	*a = Address(v)
	return nil
}
