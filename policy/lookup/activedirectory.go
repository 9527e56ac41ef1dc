package lookup

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// accountPart matches a user or domain name without the characters that Active Directory forbids or interprets.
const accountPart = `[^"/\\\[\]:;|=,+*?<>@[:cntrl:]]+`

// accountForms match the bind names that Active Directory accepts instead of a DN: a user principal name, and
// DOMAIN\user.
var accountForms = []*regexp.Regexp{
	regexp.MustCompile(`^` + accountPart + `@` + accountPart + `$`),
	regexp.MustCompile(`^` + accountPart + `\\` + accountPart + `$`),
}

// expandAccountName is ExpandDN for a template in one of accountForms. These names have no escapes, so ok is false
// for a key that would change the form.
func expandAccountName(template, key string) (name string, ok bool, err error) {
	verbatim := func(s string) string { return s }
	sample, _, err := expandPlaceholders(template, "user@domain", verbatim)
	if err != nil {
		return "", false, wrapError("invalid DN template "+template, err)
	}
	form := slices.IndexFunc(accountForms, func(f *regexp.Regexp) bool { return f.MatchString(sample) })
	if form < 0 {
		return "", false, fmt.Errorf(`invalid DN template %s: write a DN such as uid=%%u,dc=corp,dc=example or, for Active Directory, %%u@corp.example or CORP\%%u`, template)
	}
	name, ok, err = expandPlaceholders(template, key, verbatim)
	if !ok || !accountForms[form].MatchString(name) {
		return "", false, err
	}
	return name, true, nil
}

// HasTypedAddresses reports whether the values of an attribute start with an address type, as in
// SMTP:ann@corp.example.
func HasTypedAddresses(attribute string) bool {
	return strings.EqualFold(attribute, "proxyAddresses") || strings.EqualFold(attribute, "targetAddress")
}

// typedAddressPattern matches the type and the address of such a value.
var typedAddressPattern = regexp.MustCompile(`^([A-Za-z][A-Za-z0-9]*):(.+)$`)

// deliveryAddresses returns the addresses to which mail is delivered for an entry with these values. All its SMTP
// addresses name one mailbox, so it picks one: the primary address, whose type is in uppercase, or else the first
// in alphabetical order. Other types, such as X500 and SIP, are omitted. Values without a type are unchanged.
func deliveryAddresses(values []string) (addresses []string) {
	var primary, secondary []string
	for _, value := range values {
		switch m := typedAddressPattern.FindStringSubmatch(value); {
		case m == nil:
			addresses = append(addresses, value)
		case m[1] == "SMTP":
			primary = append(primary, m[2])
		case strings.EqualFold(m[1], "smtp"):
			secondary = append(secondary, m[2])
		}
	}
	switch {
	case len(primary) > 0:
		return append(addresses, slices.Min(primary))
	case len(secondary) > 0:
		return append(addresses, slices.Min(secondary))
	}
	return addresses
}
