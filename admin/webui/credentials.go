package webui

import (
	"cmp"
	"errors"
	"net/http"
	"time"

	"quorumta/admin/api"
	"quorumta/admin/webui/presenter"
	"quorumta/internal/timeutil"
)

// credentialPages serves the forms that add and revoke the credentials of applications.
type credentialPages struct{ server *Server }

// previewAddCredential serves the form that adds a credential to the application in the path.
func (p credentialPages) previewAddCredential(v *pageRequest) (page, error) {
	name := applicationOf(v)
	if name == "" {
		return noSuchPage(), nil
	}
	if !v.accessTo(name).AddCredentials {
		return problemPage(http.StatusForbidden, "Permission denied",
			"This page requires the operator role and the privilege “"+api.PrivilegeCredentials+"” for this application."), nil
	}
	list, err := v.api.Call(v.Context(), api.ProcCredentialList, api.CredentialListRequest{Application: name})
	if err != nil {
		return page{}, err
	}
	if list.CannotAdd != "" {
		return unavailableActionPage(name, "No credential can be added", toSentence(list.CannotAdd)), nil
	}
	lifetimes := []field{{Name: "1 year", Value: "1y"}, {Name: "90 days", Value: "90d"}, {Name: "30 days", Value: "30d"}, {Name: "Until revoked", Value: "0"}}
	f := form{
		Question: presenter.NewLine("Add a credential for ", presenter.Untrusted(name), "?"),
		Effect:   "Its secret works at once as an SMTP password and as an API key, and is shown only once. The other credentials keep working.",
		To:       v.URL.EscapedPath(), Back: presenter.AppURL(name), Button: "Add credential", AuditNote: auditNotice(v),
		Fields: []field{{Name: "for", Label: "Valid for", Choices: lifetimes}, reasonField(false)},
	}
	return p.server.formPage(v, f, "Add a credential", "Applications"), nil
}

// submitAddCredential adds a credential, and shows its secret.
func (credentialPages) submitAddCredential(v *pageRequest) (page, error) {
	lifetime, err := timeutil.ParseDuration(cmp.Or(v.PostFormValue("for"), "0"))
	if err != nil || (lifetime > 0 && lifetime < time.Second) {
		return page{}, errors.New("the duration is invalid; choose one from the list")
	}
	q := api.CredentialAddRequest{Application: applicationOf(v), LifetimeSeconds: api.LifetimeSeconds(lifetime), Reason: reasonOf(v)}
	added, err := v.api.Call(v.Context(), api.ProcCredentialAdd, q)
	if err != nil {
		return page{}, err
	}
	return page{data: notice{
		Headline: presenter.NewLine("Credential ", added.ID, " has been added"), Secret: added.Secret,
		Notes: []presenter.Line{
			presenter.NewLine("Its secret is an API key, and the SMTP password of the user ", presenter.Untrusted(added.Application), "."),
			presenter.NewLine("The secret is shown only once. If you have missed it, revoke this credential and add another."),
		},
		Actions: []presenter.Button{{Name: "Continue", To: presenter.AppURL(added.Application), Main: true}},
	}}, nil
}

// previewRevokeCredential serves the confirmation page for revoking the credential in the path.
func (p credentialPages) previewRevokeCredential(v *pageRequest) (page, error) {
	name := applicationOf(v)
	if name == "" {
		return noSuchPage(), nil
	}
	if !v.canOperateOn(name) {
		return problemPage(http.StatusForbidden, "Permission denied", "This page requires the operator role for this application."), nil
	}
	list, err := v.api.Call(v.Context(), api.ProcCredentialList, api.CredentialListRequest{Application: name})
	if err != nil {
		return page{}, err
	}
	c := list.Find(v.PathValue("id"))
	if c == nil {
		return problemPage(http.StatusNotFound, "Credential not found", "The application has no such credential. It may have been revoked."), nil
	}
	row := presenter.NewCredentialRow(v.clock, list, c)
	f := form{
		Question: presenter.NewLine("Revoke credential ", c.ID, " of ", presenter.Untrusted(name), "?"),
		Effect:   "It stops working on all nodes within seconds, also in open sessions. Queued mail is not affected. This cannot be undone.",
		To:       v.URL.EscapedPath(), Back: presenter.AppURL(name), Button: "Revoke credential", Destructive: true, AuditNote: auditNotice(v),
		Facts:  []presenter.Fact{{Label: "Added", Text: row.Added}, {Label: "Last use", Text: presenter.NewLine(row.LastUse)}},
		Fields: []field{reasonField(false)},
	}
	if risk := list.RevocationRisk(c, v.clock.Now); risk != "" {
		f.Effect = "The application may still need this credential, because " + risk + ". " + f.Effect
	}
	return p.server.formPage(v, f, "Revoke a credential", "Applications"), nil
}

// submitRevokeCredential revokes a credential.
func (credentialPages) submitRevokeCredential(v *pageRequest) (page, error) {
	revoked, err := v.api.Call(v.Context(), api.ProcCredentialRevoke, api.CredentialRevokeRequest{ID: v.PathValue("id"), Reason: reasonOf(v)})
	if err != nil {
		return page{}, err
	}
	return resultPage(&api.Result{Changed: 1, Warnings: revoked.Warnings}, presenter.AppURL(revoked.Application)), nil
}
