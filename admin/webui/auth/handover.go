package auth

import (
	"context"
	"net/http"
	"net/url"
	"time"
)

// A browser sends a session cookie only to the host that set it. While its node is alive, an open page therefore
// receives a handover token, which it can post to another node to continue the session there. The token is no
// session: it works once, for a few minutes, and only from a page of the host that received it.

// handoverLifetime is how long a handover token is valid.
const handoverLifetime = 5 * time.Minute

// handover is the content of a handover token.
type handover struct {
	// Session has a Root.
	Session ticket `json:"s"`
	// Host is the host and port of the page that may use the token.
	Host  string    `json:"h"`
	Until time.Time `json:"u"`
}

// HandoverToken returns a token with which a page can continue the session of r on another node, or "" if r has none.
func (a *Authenticator) HandoverToken(r *http.Request) string {
	t, ok := a.sessionOf(r)
	if !ok {
		return ""
	}
	return a.o.Keys.signToken(purposeHandover, handover{Session: t, Host: r.Host, Until: time.Now().Add(handoverLifetime)})
}

// AcceptsHandover reports whether ResumeSession would succeed. It does not use up the token.
func (a *Authenticator) AcceptsHandover(r *http.Request) bool {
	return !a.HandoverUser(r, r.PostFormValue("token")).IsZero()
}

// HandoverUser returns the user of a handover token that r brings, or the zero User if it is invalid. It does not use up the token.
func (a *Authenticator) HandoverUser(r *http.Request, token string) User {
	_, user := a.verifyHandover(r, token)
	return user
}

// ResumeSession sets the cookie of the session whose handover token r posts, and reports whether that was valid. The
// session keeps its expiry time, and logging out of any of its cookies ends all of them.
func (a *Authenticator) ResumeSession(w http.ResponseWriter, r *http.Request) bool {
	token := r.PostFormValue("token")
	h, user := a.verifyHandover(r, token)
	if user.IsZero() || !a.o.Keys.revoke(context.WithoutCancel(r.Context()), referenceTo(token), h.Until) {
		return false
	}
	a.setSessionCookie(w, r, h.Session, "failover")
	return true
}

// verifyHandover verifies a token, the origin of r and the token's session. The user is zero unless all are valid.
func (a *Authenticator) verifyHandover(r *http.Request, token string) (handover, User) {
	var h handover
	origin, err := url.Parse(r.Header.Get("Origin"))
	if err != nil || a.o.Keys.verifyToken(r.Context(), purposeHandover, token, &h) != nil {
		return h, User{}
	}
	if origin.Host != h.Host || !time.Now().Before(h.Until) {
		return h, User{}
	}
	return h, a.userOf(r.Context(), h.Session)
}
