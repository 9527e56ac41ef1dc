package auth

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"

	"quorumta/admin/api"
)

// OpenID is an OpenID Connect provider. Set its exported fields before use.
type OpenID struct {
	Issuer, ClientID, Secret string
	// URL is the web UI's public URL, to which the provider redirects browsers.
	URL string
	// NameClaim and GroupClaim are the claims that hold the user's name and groups.
	NameClaim, GroupClaim string
	// Client makes the requests to the provider.
	Client *http.Client

	mu       sync.Mutex // guards provider, which is discovered at the first login
	provider *oidc.Provider
}

// Name returns the provider's name for the login page.
func (o *OpenID) Name() string {
	u, err := url.Parse(o.Issuer)
	if err != nil || u.Host == "" {
		return "OpenID"
	}
	return u.Hostname()
}

// authState is stored in a cookie while the user is at the provider.
type authState struct {
	State    string `json:"s"`
	Nonce    string `json:"n"`
	Verifier string `json:"v"`
	To       string `json:"t"`
	// GroupScope is set if the request has the scope for groups.
	GroupScope bool      `json:"g,omitempty"`
	Until      time.Time `json:"u"`
}

const (
	authStateCookie   = "quorumta-openid"
	purposeAuthState  = "openid"
	authStateLifetime = 10 * time.Minute
	// defaultGroupClaim holds the groups unless another claim is configured. Okta and Dex send it only if the scope of
	// the same name is requested.
	defaultGroupClaim = "groups"
	// plainParameter, in the URL that starts a login, leaves out that scope.
	plainParameter = "plain"
	// providerTimeout limits the requests to the provider that complete a login.
	providerTimeout = 10 * time.Second
)

// config returns the OAuth 2 configuration and the provider, running discovery on first use.
func (o *OpenID) config(ctx context.Context) (*oauth2.Config, *oidc.Provider, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.provider == nil {
		// The provider keeps this context for later requests.
		p, err := oidc.NewProvider(oidc.ClientContext(context.WithoutCancel(ctx), o.Client), o.Issuer)
		if err != nil {
			return nil, nil, fmt.Errorf("cannot fetch the configuration of OpenID provider %s: %w", o.Issuer, err)
		}
		o.provider = p
	}
	return &oauth2.Config{
		ClientID: o.ClientID, ClientSecret: o.Secret, Endpoint: o.provider.Endpoint(),
		RedirectURL: strings.TrimSuffix(o.URL, "/") + "/login/openid/back", Scopes: []string{oidc.ScopeOpenID, "email", "profile"},
	}, o.provider, nil
}

// groupScope returns the scope that releases the groups, or "" if the provider lists none. Keycloak rejects a scope
// that it does not know.
func (o *OpenID) groupScope(provider *oidc.Provider) string {
	var discovery struct {
		Scopes []string `json:"scopes_supported"`
	}
	_ = provider.Claims(&discovery) // an invalid list counts as empty
	for _, scope := range []string{o.GroupClaim, defaultGroupClaim} {
		if scope != "" && slices.Contains(discovery.Scopes, scope) {
			return scope
		}
	}
	return ""
}

// BeginOpenID redirects the browser to the provider. It stores the login's state in a cookie, including the path to,
// which FinishOpenID returns.
func (a *Authenticator) BeginOpenID(w http.ResponseWriter, r *http.Request, to string) error {
	config, provider, err := a.o.OpenID.config(r.Context())
	if err != nil {
		return err
	}
	pending := authState{State: rand.Text(), Nonce: rand.Text(), Verifier: oauth2.GenerateVerifier(), To: to, Until: time.Now().Add(authStateLifetime)}
	if scope := a.o.OpenID.groupScope(provider); scope != "" && !r.URL.Query().Has(plainParameter) {
		config.Scopes = append(config.Scopes, scope)
		pending.GroupScope = true
	}
	// The return from the provider is cross-site, so a Strict cookie would be withheld.
	http.SetCookie(w, a.newCookie(authStateCookie, a.o.Keys.signToken(purposeAuthState, pending), authStateLifetime, http.SameSiteLaxMode))
	http.Redirect(w, r, config.AuthCodeURL(pending.State, oidc.Nonce(pending.Nonce), oauth2.S256ChallengeOption(pending.Verifier)), http.StatusSeeOther)
	return nil
}

// FinishOpenID completes an OpenID login, starts the session and returns the page that the user requested. If
// the provider does not grant this client the scope for groups, it returns a page that starts again without it.
func (a *Authenticator) FinishOpenID(w http.ResponseWriter, r *http.Request) (to string, err error) {
	var pending authState
	c, err := r.Cookie(authStateCookie)
	if err != nil || a.o.Keys.verifyToken(r.Context(), purposeAuthState, c.Value, &pending) != nil ||
		time.Now().After(pending.Until) || pending.State != r.FormValue("state") {
		return "", errors.New("this login timed out or was started in another browser; log in again")
	}
	http.SetCookie(w, a.newCookie(authStateCookie, "", -1, http.SameSiteLaxMode))
	if pending.GroupScope && r.FormValue("error") == "invalid_scope" {
		return "/login/openid?" + url.Values{"to": {pending.To}, plainParameter: {"1"}}.Encode(), nil
	}
	if providerError := cmp.Or(r.FormValue("error_description"), r.FormValue("error")); providerError != "" {
		return "", fmt.Errorf("OpenID provider %s returned an error: %s", a.o.OpenID.Name(), providerError)
	}
	ctx, cancel := context.WithTimeout(oidc.ClientContext(r.Context(), a.o.OpenID.Client), providerTimeout)
	defer cancel()
	t, claimsErr, err := a.o.OpenID.identify(ctx, r.FormValue("code"), &pending)
	t.Groups = a.roles().sessionGroups(t.Groups)
	method := "OpenID Connect"
	if t.Unverified {
		method += " with an unverified address"
	}
	if err == nil {
		err = a.checkOpenIDUser(t, claimsErr)
	}
	if err != nil {
		if t.Name != "" { // anyone can cause the other errors
			a.recordLogin(r, api.WebLogin{User: t.Name, Method: method}, err)
		}
		return "", err
	}
	a.startSession(w, r, t, method)
	return pending.To, nil
}

// checkOpenIDUser returns the reason why an OpenID user cannot log in, if there is one. claimsErr is from identify.
func (a *Authenticator) checkOpenIDUser(t ticket, claimsErr error) error {
	switch {
	case a.isBlocked(t.Name):
		return ErrRevoked
	case !a.roles().permissions(t).IsZero():
		return nil
	case t.GroupsOnly:
		err := fmt.Errorf("OpenID provider %s has not verified the email address %s, and has named no group of yours that has a role in the web UI", a.o.OpenID.Name(), t.Name)
		return errors.Join(err, claimsErr)
	case claimsErr != nil:
		return claimsErr
	case t.Unverified:
		return fmt.Errorf("none of your groups has a role in the web UI, and OpenID provider %s does not say that it has verified the address %s; "+
			"ask an administrator to make it send the claim email_verified (xms_edov in Entra ID), or to set web.openid.name", a.o.OpenID.Name(), t.Name)
	case t.SelfAsserted:
		return fmt.Errorf("%s: %w as %s%s (the prefix is required because the OpenID provider lets users choose their own names)", t.Name, ErrNoRole, userPrefix, t.Name)
	}
	return fmt.Errorf("%s: %w", t.Name, ErrNoRole)
}

// identify exchanges the authorization code and returns the user's identity. claimsErr is set if claims that
// could give the user a role may be missing.
func (o *OpenID) identify(ctx context.Context, code string, e *authState) (t ticket, claimsErr, err error) {
	config, provider, err := o.config(ctx)
	if err != nil {
		return t, nil, err
	}
	token, err := config.Exchange(ctx, code, oauth2.VerifierOption(e.Verifier))
	if err != nil {
		return t, nil, fmt.Errorf("cannot exchange the authorization code with OpenID provider %s: %w", o.Name(), err)
	}
	raw, _ := token.Extra("id_token").(string)
	idToken, err := provider.Verifier(&oidc.Config{ClientID: o.ClientID}).Verify(ctx, raw)
	if err != nil {
		return t, nil, fmt.Errorf("cannot verify the ID token from OpenID provider %s: %w", o.Name(), err)
	}
	if idToken.Nonce != e.Nonce {
		return t, nil, errors.New("the ID token belongs to a different login attempt; log in again")
	}
	received := claims{}
	if err := idToken.Claims(&received); err != nil {
		return t, nil, fmt.Errorf("cannot parse the claims from OpenID provider %s: %w", o.Name(), err)
	}
	nameClaim := cmp.Or(o.NameClaim, emailClaim)
	groupClaim := cmp.Or(o.GroupClaim, defaultGroupClaim)
	if received.isIncomplete(nameClaim, groupClaim) && provider.UserInfoEndpoint() != "" {
		more, err := o.fetchUserInfo(ctx, provider, token, idToken.Subject)
		if err != nil {
			claimsErr = fmt.Errorf("cannot fetch missing user or group claims from OpenID provider %s: %w", o.Name(), err)
		}
		received.add(more)
	}
	if received.omitsGroups(groupClaim) {
		claimsErr = fmt.Errorf("OpenID provider %s has left out your groups because there are too many; "+
			"ask an administrator to make it send only the groups that are assigned to this application", o.Name())
	}
	t.Name = received.text(nameClaim)
	t.Groups = received.groups(groupClaim)
	address := received.text(emailClaim)
	switch {
	case t.Name == "" && claimsErr != nil:
		return t, nil, claimsErr
	case t.Name == "":
		return t, nil, fmt.Errorf("OpenID provider %s did not return the claim %q; set web.openid.name to a claim that it returns", o.Name(), nameClaim)
	}
	// These flags limit which role entries the name can match; see ticket.matches.
	t.GroupsOnly = t.Name == address && received.verification() != nil && !received.isVerified()
	t.Unverified = t.GroupsOnly || (nameClaim == emailClaim && !received.isVerified())
	t.SelfAsserted = nameClaim != "sub" && (t.Name != address || !received.isVerified())
	return t, claimsErr, nil
}

// fetchUserInfo fetches claims from the UserInfo endpoint (OpenID Connect Core 1.0, section 5.3). Many
// providers put only the subject ID in the ID token.
func (o *OpenID) fetchUserInfo(ctx context.Context, provider *oidc.Provider, token *oauth2.Token, subject string) (claims, error) {
	info, err := provider.UserInfo(ctx, oauth2.StaticTokenSource(token))
	if err != nil {
		return nil, err
	}
	if info.Subject != subject { // section 5.3.2: such a response must not be used
		return nil, errors.New("the UserInfo response is for a different user than the ID token")
	}
	more := claims{}
	return more, info.Claims(&more)
}
