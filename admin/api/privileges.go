package api

import "slices"

// The privileges: actions that an operator who is limited to applications may take only with an explicit grant.
// Other operators have them all. The names are stored.
const (
	// PrivilegeNewRecipients permits sending a message to an address that is not among its recipients, which discloses its
	// content.
	PrivilegeNewRecipients = "new-recipients"
	// PrivilegeReleaseQuarantine permits delivering mail that a policy rule or filter has put on hold.
	PrivilegeReleaseQuarantine = "release-quarantine"
	// PrivilegeCredentials permits adding credentials, which can send as the application. Revoking one needs no privilege.
	PrivilegeCredentials = "credentials"
)

// Privileges lists all privileges.
var Privileges = []string{PrivilegeNewRecipients, PrivilegeReleaseQuarantine, PrivilegeCredentials}

// Allow grants privileges for the mail of some applications.
func (p *Permissions) Allow(privileges, applications []string) {
	for _, privilege := range privileges {
		if p.Allowed == nil {
			p.Allowed = map[string][]string{}
		}
		p.Allowed[privilege] = append(p.Allowed[privilege], applications...)
	}
}

// HasPrivilege reports whether the user has a privilege for the mail of an application.
func (p Permissions) HasPrivilege(privilege, application string) bool {
	return p.HasRole(StoredRole("operator")) || slices.Contains(p.Allowed[privilege], application)
}
