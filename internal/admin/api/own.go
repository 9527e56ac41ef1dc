package api

import (
	"context"
	"time"
)

// Own is what a member has of its own and tells by itself.
type Own struct {
	// Certificates are that of the cluster's CA, named "cluster", and those of the
	// listeners, by their files or names.
	Certificates []Certificate `json:"certificates,omitempty"`
	// Tokens are those with which it logs in at next hosts.
	Tokens []OAuthToken `json:"tokens,omitempty"`
	// Configuration is nil where the member does not tell.
	Configuration *Configuration `json:"configuration,omitempty"`
}

// Certificate says how long one lasts.
type Certificate struct {
	Name    string `json:"name"`
	Expires Time   `json:"expires,omitzero"`
	// Error is why it is not renewed.
	Error string `json:"error,omitempty"`
}

// OAuthToken says how long one lasts. Its name is that of its transport.
type OAuthToken struct {
	Name string `json:"name"`
	// Expires is zero where there has been none yet.
	Expires Time `json:"expires,omitzero"`
	// Error is why it is not renewed.
	Error string `json:"error,omitempty"`
}

// Summary is a line about the token for people.
func (t OAuthToken) Summary(now time.Time) string {
	text := "the OAuth token for " + t.Name
	switch end := t.Expires.UTC().Format(time.RFC3339); {
	case t.Expires.IsZero() && t.Error == "":
		return text + " is being requested"
	case t.Expires.IsZero():
		return text + " IS MISSING: " + t.Error
	case t.Expires.After(now):
		text += " is good until " + end
	default:
		text += " EXPIRED at " + end
	}
	if t.Error != "" {
		text += ", and renewal is failing: " + t.Error
	}
	return text
}

// ClusterCertificate is the name of a member's certificate of the cluster's CA.
const ClusterCertificate = "cluster"

// RenewRequest asks for new certificates of a member or, without Node, of all.
type RenewRequest struct {
	Node string `json:"node,omitempty"`
	By   string `json:"by,omitempty"`
}

// Renewed has a certificate for each member, by whose name it goes.
type Renewed struct {
	Members []Certificate `json:"members"`
}

// Renew has members renew their certificates.
func (c *Client) Renew(ctx context.Context, q RenewRequest) (*Renewed, error) {
	return call[Renewed](ctx, c, "CertificateRenew", &q)
}
