package api

import (
	"slices"
	"time"
)

// The procedures for the credentials of applications.
const (
	ProcCredentialList   Procedure[CredentialListRequest, CredentialList]     = "CredentialList"
	ProcCredentialAdd    Procedure[CredentialAddRequest, CredentialChange]    = "CredentialAdd"
	ProcCredentialRevoke Procedure[CredentialRevokeRequest, CredentialChange] = "CredentialRevoke"
)

// CredentialListRequest requests the credentials of one application or, without it, all that the caller may see.
type CredentialListRequest struct {
	Application string `json:"application,omitempty"`
}

// CredentialList holds credentials, sorted by application and then by age. It omits those that have been revoked.
type CredentialList struct {
	Credentials []Credential `json:"credentials"`
	// Stale lists the shards whose credentials may be missing or already revoked.
	Stale []uint16 `json:"stale,omitempty"`
	// UseUnknown is set if a node has not responded, so that a credential may have been used later than shown.
	UseUnknown bool `json:"use_unknown,omitempty"`
	// CannotAdd says why the application that the request has named cannot get another credential, if so.
	CannotAdd string `json:"cannot_add,omitempty"`
}

// Credential describes a secret that works as an application's SMTP password and API key.
type Credential struct {
	ID          string `json:"id"`
	Application string `json:"application"`
	Creator     string `json:"creator"`
	Created     Time   `json:"created"`
	// Expires is absent if the credential does not expire.
	Expires *Time `json:"expires,omitempty"`
	// State is one of the Credential constants.
	State string `json:"state"`
	// LastUsed and LastAddress describe the latest use. They are absent if none is known.
	LastUsed    *Time  `json:"last_used,omitempty"`
	LastAddress string `json:"last_address,omitempty"`
}

// The states of a credential.
const (
	CredentialActive  = "active"
	CredentialExpired = "expired"
	// CredentialNoEntry means that the credential does not work, because its application has no entry.
	CredentialNoEntry = "no-entry"
)

// CredentialAddRequest adds a credential to an application that has an entry.
type CredentialAddRequest struct {
	Application string `json:"application"`
	// LifetimeSeconds is 0 if the credential does not expire.
	LifetimeSeconds int64  `json:"life_seconds,omitempty"`
	By              string `json:"by,omitempty"`
	Reason          string `json:"why,omitempty"`
}

// CredentialRevokeRequest revokes a credential.
type CredentialRevokeRequest struct {
	ID     string `json:"id"`
	By     string `json:"by,omitempty"`
	Reason string `json:"why,omitempty"`
}

// CredentialChange is a credential that has been added or revoked.
type CredentialChange struct {
	Credential
	// Secret is returned only once, when the credential is added.
	Secret   string   `json:"secret,omitempty"`
	Warnings []string `json:"warnings,omitempty"`
}

// Find returns the credential with an ID, or nil.
func (l *CredentialList) Find(id string) *Credential {
	if i := slices.IndexFunc(l.Credentials, func(c Credential) bool { return c.ID == id }); i >= 0 {
		return &l.Credentials[i]
	}
	return nil
}

// RevocationRisk returns why revoking one of the list's credentials may interrupt its application, or "".
func (l *CredentialList) RevocationRisk(c *Credential, now time.Time) string {
	switch {
	case c.LastUsed != nil && now.Sub(c.LastUsed.Time) < time.Hour:
		return "it was used in the last hour, at " + c.LastUsed.UTC().Format(time.RFC3339) + " from " + c.LastAddress
	case l.UseUnknown && c.State == CredentialActive:
		return "it may be in use on a node that has not responded"
	}
	return ""
}
