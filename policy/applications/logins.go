package applications

import (
	"net/netip"
	"slices"
	"strings"
)

// credentialLoginPrefix starts the login of a client that has authenticated with a credential. No other client can get
// such a login, so a credential never shares the rights of a user.
const credentialLoginPrefix = "application:"

// CredentialLogin returns the login that the credentials of an application give.
func CredentialLogin(application string) string { return credentialLoginPrefix + application }

// CredentialOwner returns the application in a result of CredentialLogin. For any other login, it returns the login and false.
func CredentialOwner(login string) (application string, ok bool) {
	return strings.CutPrefix(login, credentialLoginPrefix)
}

// Networks is a set of addresses. Names lists entries of nets.
type Networks struct {
	Prefixes []netip.Prefix
	Names    []string
}

// ForbiddingEntry returns the entry that a client's credential, login or API key belongs to, if the entry does not allow
// it from the client's address. Otherwise it returns nil, as it does for a local program.
func (s *Set) ForbiddingEntry(c Client) *Entry {
	if s == nil || !c.Addr.IsValid() {
		return nil
	}
	e := s.byCredentials(c)
	if e == nil {
		return nil
	}
	allowed := e.OnlyFrom
	if _, isCredential := CredentialOwner(c.Login); isCredential && allowed == nil && len(e.Networks)+len(e.NamedNetworks) > 0 {
		allowed = &Networks{e.Networks, e.NamedNetworks}
	}
	addr := c.Addr.Unmap().WithZone("")
	inPrefix := func(network netip.Prefix) bool { return network.Contains(addr) }
	inNamed := func(name string) bool { return s.networks.env.InNetwork(addr, name) }
	if allowed == nil || slices.ContainsFunc(allowed.Prefixes, inPrefix) || slices.ContainsFunc(allowed.Names, inNamed) {
		return nil
	}
	return e
}
