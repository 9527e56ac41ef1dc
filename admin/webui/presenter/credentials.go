package presenter

import "quorumta/admin/api"

// Credentials is the section about credentials on an application's page.
type Credentials struct {
	Rows []CredentialRow
	// None replaces an empty list.
	None string
	// MayRevoke is set if the user may follow the rows' links, and Actions has the button that adds a credential.
	MayRevoke bool
	Actions   []Button
	// CannotAdd explains why a user who may add credentials gets no button.
	CannotAdd Line
	// Keys is the number of credentials and keys from the key file that work on the API port.
	Keys string
}

// CredentialRow is one credential of an application.
type CredentialRow struct {
	ID, Expires, LastUse, RevokeURL string
	State                           State
	Added                           Line
}

// credentialStates maps the states of a credential to their labels.
var credentialStates = map[string]State{
	api.CredentialActive:  "Valid/delivered/The credential works as an SMTP password and as an API key.",
	api.CredentialExpired: "Expired/failed/The credential has passed its expiry date, and does not work.",
	api.CredentialNoEntry: "No entry/held/The credential does not work, because the configuration has no entry for its application.",
}

// newCredentials builds the section for an application, which must have its details.
func newCredentials(c Clock, a *api.ApplicationStatus, access AppAccess) Credentials {
	list := a.Credentials
	out := Credentials{None: emptyOrUnknown(list != nil && len(list.Stale) == 0, "The application has no credential."), MayRevoke: access.Operate}
	out.Keys = optionalCount(a.Keys)
	if list == nil {
		return out
	}
	switch {
	case !access.AddCredentials:
	case list.CannotAdd != "":
		out.CannotAdd = NewLine("No credential can be added: ", DiagnosticText(list.CannotAdd), ".")
	default:
		out.Actions = []Button{{Name: "Add credential…", To: AppURL(a.Name) + "/credentials/add"}}
	}
	for i := range list.Credentials {
		out.Rows = append(out.Rows, NewCredentialRow(c, list, &list.Credentials[i]))
	}
	return out
}

// NewCredentialRow returns the table row of one of a list's credentials.
func NewCredentialRow(c Clock, list *api.CredentialList, x *api.Credential) CredentialRow {
	row := CredentialRow{
		ID: x.ID, State: credentialStates[x.State], Added: NewLine(c.At(x.Created.Time), " by ", Untrusted(x.Creator)), Expires: "never", LastUse: "never",
		RevokeURL: AppURL(x.Application) + "/credentials/" + x.ID + "/revoke",
	}
	if x.Expires != nil {
		row.Expires = c.At(x.Expires.Time)
	}
	if x.LastUsed != nil {
		row.LastUse = c.At(x.LastUsed.Time) + " from " + x.LastAddress
	} else if list.UseUnknown {
		row.LastUse = unknownFigure
	}
	return row
}
