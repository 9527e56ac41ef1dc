package alert

import (
	"strings"
	"time"

	"quorumta/admin/api"
	"quorumta/security/credential"
)

// credentialProblems returns an alert for each application that has some of the expiring credentials.
func (r *evaluation) credentialProblems(expiring []credential.Credential) (found []api.Alert) {
	expiries := map[string][]string{}
	for _, c := range expiring {
		verb := " expires at "
		if c.IsExpired(r.now) {
			verb = " expired at "
		}
		expiries[c.Application] = append(expiries[c.Application], c.ID+verb+c.Expires.UTC().Format(time.RFC3339))
	}
	for application, texts := range expiries {
		a := newDerivedAlert(credentialExpiring, credentialExpiring+"/"+application, application, "", r.now.Round(0))
		a.Summary += ": " + strings.Join(texts, ", ")
		a.Action = fillApplication(a.Action, application)
		found = append(found, a)
	}
	return found
}
