package access

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"
)

// OpenID is a provider of accounts (OpenID Connect). The exported fields are set before use.
type OpenID struct {
	Issuer, ClientID, Secret string
	// URL is where browsers find the view: the provider sends them back there.
	URL string
	// NameClaim is the claim that says who somebody is, GroupClaim the one with groups.
	NameClaim, GroupClaim string
	// Client asks the provider.
	Client *http.Client

	mu       sync.Mutex // guards provider: it is asked when the first one logs in
	provider *oidc.Provider
}

// Name is what the provider is called on the login page.
func (o *OpenID) Name() string {
	u, err := url.Parse(o.Issuer)
	if err != nil || u.Host == "" {
		return "OpenID"
	}
	return u.Hostname()
}

// errand is what is remembered while somebody is at the provider.
type errand struct {
	State    string    `json:"s"`
	Nonce    string    `json:"n"`
	Verifier string    `json:"v"`
	To       string    `json:"t"`
	Until    time.Time `json:"u"`
}

const (
	errandCookie = "quorumta-openid"
	forErrand    = "openid"
	errandLife   = 10 * time.Minute
	// providerTime is how long the provider may take for an answer.
	providerTime = 10 * time.Second
)

func (o *OpenID) config(ctx context.Context) (*oauth2.Config, *oidc.Provider, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.provider == nil {
		// The provider keeps its context for later questions.
		p, err := oidc.NewProvider(oidc.ClientContext(context.WithoutCancel(ctx), o.Client), o.Issuer)
		if err != nil {
			return nil, nil, fmt.Errorf("cannot discover OpenID provider %s: %w", o.Issuer, err)
		}
		o.provider = p
	}
	return &oauth2.Config{
		ClientID: o.ClientID, ClientSecret: o.Secret, Endpoint: o.provider.Endpoint(),
		RedirectURL: strings.TrimSuffix(o.URL, "/") + "/login/openid/back", Scopes: []string{oidc.ScopeOpenID, "email", "profile"},
	}, o.provider, nil
}

// Send sends somebody to the provider, and later back to the page to.
func (d *Door) Send(w http.ResponseWriter, r *http.Request, to string) error {
	config, _, err := d.o.OpenID.config(r.Context())
	if err != nil {
		return err
	}
	e := errand{State: rand.Text(), Nonce: rand.Text(), Verifier: oauth2.GenerateVerifier(), To: to, Until: time.Now().Add(errandLife)}
	// The way back begins elsewhere: a strict cookie would stay at home.
	http.SetCookie(w, d.cookie(errandCookie, d.o.Keys.seal(forErrand, e), errandLife, http.SameSiteLaxMode))
	http.Redirect(w, r, config.AuthCodeURL(e.State, oidc.Nonce(e.Nonce), oauth2.S256ChallengeOption(e.Verifier)), http.StatusSeeOther)
	return nil
}

// Back begins the session of somebody who comes from the provider, and returns the page they
// wanted.
func (d *Door) Back(w http.ResponseWriter, r *http.Request) (to string, err error) {
	var e errand
	c, err := r.Cookie(errandCookie)
	if err != nil || d.o.Keys.open(r.Context(), forErrand, c.Value, &e) != nil || time.Now().After(e.Until) || e.State != r.FormValue("state") {
		return "", errors.New("this login timed out or was started in another browser; log in again")
	}
	http.SetCookie(w, d.cookie(errandCookie, "", -1, http.SameSiteLaxMode))
	if said := cmp.Or(r.FormValue("error_description"), r.FormValue("error")); said != "" {
		return "", fmt.Errorf("OpenID provider %s returned an error: %s", d.o.OpenID.Name(), said)
	}
	ctx, cancel := context.WithTimeout(oidc.ClientContext(r.Context(), d.o.OpenID.Client), providerTime)
	defer cancel()
	t, unsure, err := d.o.OpenID.identify(ctx, r.FormValue("code"), &e)
	if err != nil {
		return "", err
	}
	t.Groups = d.o.Roles.named(t.Groups)
	switch {
	case d.o.Roles.of(t) != "":
	case unsure != nil:
		return "", unsure
	case t.Chosen:
		return "", fmt.Errorf("%s: %w; because users can choose this name at the OpenID provider, web.roles must list it as %s%s", t.Name, ErrNoRole, ofUser, t.Name)
	default:
		return "", fmt.Errorf("%s: %w", t.Name, ErrNoRole)
	}
	d.admit(w, r, t)
	return e.To, nil
}

// identify asks the provider who somebody is. unsure says why not all is known of them: their
// groups may be missing.
func (o *OpenID) identify(ctx context.Context, code string, e *errand) (t ticket, unsure, err error) {
	config, provider, err := o.config(ctx)
	if err != nil {
		return t, nil, err
	}
	token, err := config.Exchange(ctx, code, oauth2.VerifierOption(e.Verifier))
	if err != nil {
		return t, nil, fmt.Errorf("cannot exchange the authorization code with OpenID provider %s: %w", o.Name(), err)
	}
	raw, _ := token.Extra("id_token").(string)
	id, err := provider.Verifier(&oidc.Config{ClientID: o.ClientID}).Verify(ctx, raw)
	if err != nil {
		return t, nil, fmt.Errorf("cannot verify the ID token from OpenID provider %s: %w", o.Name(), err)
	}
	if id.Nonce != e.Nonce {
		return t, nil, errors.New("the ID token belongs to a different login attempt; log in again")
	}
	said := claims{}
	if err := id.Claims(&said); err != nil {
		return t, nil, fmt.Errorf("parse the claims from OpenID provider %s: %w", o.Name(), err)
	}
	name, groups := cmp.Or(o.NameClaim, emailClaim), cmp.Or(o.GroupClaim, "groups")
	if said.lacks(name, groups) && provider.UserInfoEndpoint() != "" {
		more, err := o.more(ctx, provider, token, id.Subject)
		if err != nil && (said.text(name) == "" || said.find(groups) == nil) {
			unsure = fmt.Errorf("cannot fetch missing user or group claims from OpenID provider %s: %w", o.Name(), err)
		}
		said.add(more)
	}
	t.Name, t.Groups = said.text(name), said.list(groups)
	address := said.text(emailClaim)
	switch {
	case t.Name == "" && unsure != nil:
		return t, nil, unsure
	case t.Name == "":
		return t, nil, fmt.Errorf("OpenID provider %s did not return the claim %q; set web.openid.name to a claim that it returns", o.Name(), name)
	case t.Name == address && !said.verified():
		return t, nil, fmt.Errorf("OpenID provider %s has not verified the email address %s", o.Name(), t.Name)
	}
	t.Chosen = t.Name != address && name != "sub"
	return t, unsure, nil
}

// more asks for what is not in the token (OpenID Connect Core 1.0, section 5.3): many providers
// have no more there than a number.
func (o *OpenID) more(ctx context.Context, provider *oidc.Provider, token *oauth2.Token, subject string) (claims, error) {
	info, err := provider.UserInfo(ctx, oauth2.StaticTokenSource(token))
	if err != nil {
		return nil, err
	}
	if info.Subject != subject { // section 5.3.2: it must not be used
		return nil, errors.New("the UserInfo response is for a different user than the ID token")
	}
	more := claims{}
	return more, info.Claims(&more)
}
