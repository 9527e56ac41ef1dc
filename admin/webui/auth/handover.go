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
	_, ok := a.verifyHandover(r)
	return ok
}

// ResumeSession sets the cookie of the session whose handover token r posts, and reports whether that was valid. The
// session keeps its expiry time, and logging out of any of its cookies ends all of them.
func (a *Authenticator) ResumeSession(w http.ResponseWriter, r *http.Request) bool {
	h, ok := a.verifyHandover(r)
	if !ok || !a.o.Keys.revoke(context.WithoutCancel(r.Context()), referenceTo(r.PostFormValue("token")), h.Until) {
		return false
	}
	a.setSessionCookie(w, r, h.Session, "failover")
	return true
}

// verifyHandover verifies the token that r posts, its origin and its session.
func (a *Authenticator) verifyHandover(r *http.Request) (handover, bool) {
	var h handover
	origin, err := url.Parse(r.Header.Get("Origin"))
	if err != nil || a.o.Keys.verifyToken(r.Context(), purposeHandover, r.PostFormValue("token"), &h) != nil {
		return h, false
	}
	return h, origin.Host == h.Host && time.Now().Before(h.Until) && !a.userOf(r.Context(), h.Session).IsZero()
}
