package webui

import (
	"net/http"
	"net/url"
	"strings"
	"unicode"
	"unicode/utf8"

	"quorumta/admin/webui/auth"
)

// loginForm is the template data of the login page.
type loginForm struct {
	Headline, Text, Error string
	Passwords             bool
	Provider              string
	Name, Back            string
	Instructions          []string
}

// serveUnauthenticated responds to a request without a valid session, normally with the login page. A
// cross-site GET is first reloaded from our own page, because browsers withhold the SameSite=Strict session
// cookie from it.
func (s *Server) serveUnauthenticated(w http.ResponseWriter, r *http.Request, user auth.User) {
	// A live update gets no content instead of the login page.
	if part, ok := r.Context().Value(mainContentKey{}).(*[]byte); ok {
		*part = nil
		return
	}
	if r.Header.Get("Sec-Fetch-Site") == "cross-site" && r.Method == http.MethodGet {
		s.render(w, audience{}, "login", http.StatusOK, layoutData{
			Title: "Redirecting…", Refresh: autoRefresh{To: r.URL.RequestURI()}, Main: loginForm{Headline: "Redirecting…"},
		})
		return
	}
	form := loginForm{Back: r.URL.RequestURI()}
	if r.Method != http.MethodGet {
		if s.returnUnsentText(w, r) {
			return
		}
		form = loginForm{Back: "/", Error: "Your session has ended, so the action was not carried out. Log in and submit it again."}
		if from, err := url.Parse(r.Referer()); err == nil && from.Host == r.Host {
			form.Back = localPath(from.RequestURI())
		}
	}
	if user.Name != "" {
		form.Error = user.Name + " no longer has access to the web UI."
	}
	s.renderLogin(w, http.StatusUnauthorized, form)
}

// renderLogin writes the login page with the configured login methods.
func (s *Server) renderLogin(w http.ResponseWriter, status int, e loginForm) {
	e.Headline = "Log in"
	e.Passwords, e.Provider = s.o.Auth.LoginMethods()
	if !e.Passwords && e.Provider == "" {
		e.Text = "Password login is not configured."
	}
	e.Instructions = append(e.Instructions, "To log in without a password, import an administrator certificate into your browser, or run “quorumta web” on a node to get a login link.")
	s.render(w, audience{}, "login", status, layoutData{Title: "Log in", Main: e})
}

// localPath returns to if it is a path within the web UI, and "/" otherwise. This prevents open redirects.
func localPath(to string) string {
	u, err := url.Parse(to)
	if err != nil || u.IsAbs() || u.Host != "" || !strings.HasPrefix(to, "/") || strings.HasPrefix(to, "//") || strings.ContainsAny(to, "\\\r\n\t") {
		return "/"
	}
	return to
}

// showLogin serves the login page.
func (s *Server) showLogin(w http.ResponseWriter, r *http.Request) {
	s.renderLogin(w, http.StatusOK, loginForm{Back: localPath(r.FormValue("to"))})
}

// login handles a password login and redirects to the requested page.
func (s *Server) login(w http.ResponseWriter, r *http.Request) {
	name := r.PostFormValue("name")
	to := localPath(r.PostFormValue("to"))
	if err := s.o.Auth.Login(w, r, name, r.PostFormValue("password")); err != nil {
		if s.o.Records != nil {
			s.o.Records.RecordFailedLogin(auth.ClientAddress(r), s.o.Auth.RecordedName(name), err.Error())
		}
		s.renderLogin(w, http.StatusUnauthorized, loginForm{Back: to, Name: name, Error: toSentence(err.Error())})
		return
	}
	s.prefetchOverview(r)
	http.Redirect(w, r, to, http.StatusSeeOther)
}

// toSentence capitalizes text and ends it with a period.
func toSentence(text string) string {
	first, size := utf8.DecodeRuneInString(text)
	if size == 0 {
		return ""
	}
	return string(unicode.ToUpper(first)) + strings.TrimSuffix(text[size:], ".") + "."
}

// startOpenID redirects the browser to the OpenID provider.
func (s *Server) startOpenID(w http.ResponseWriter, r *http.Request) {
	to := localPath(r.FormValue("to"))
	if _, provider := s.o.Auth.LoginMethods(); provider == "" {
		s.renderLogin(w, http.StatusNotFound, loginForm{Back: to})
		return
	}
	if err := s.o.Auth.BeginOpenID(w, r, to); err != nil {
		s.o.Log.WarnContext(r.Context(), "OpenID login to the web UI is unavailable", "error", err)
		s.renderLogin(w, http.StatusBadGateway, loginForm{
			Back: to, Error: "The OpenID provider is not responding. Try again in a moment, or use another login method.",
		})
	}
}

// finishOpenID completes a login when the browser returns from the OpenID provider.
func (s *Server) finishOpenID(w http.ResponseWriter, r *http.Request) {
	if _, provider := s.o.Auth.LoginMethods(); provider == "" {
		s.renderLogin(w, http.StatusNotFound, loginForm{Back: "/"})
		return
	}
	to, err := s.o.Auth.FinishOpenID(w, r)
	if err != nil {
		s.o.Log.WarnContext(r.Context(), "OpenID login to the web UI refused", "error", err)
		s.renderLogin(w, http.StatusUnauthorized, loginForm{Back: "/", Error: toSentence(err.Error())})
		return
	}
	s.prefetchOverview(r)
	s.redirectByPage(w, localPath(to))
}

// redirectByPage serves a page that navigates to the given path. An HTTP redirect would still count as
// cross-site, and the browser would withhold the session cookie.
func (s *Server) redirectByPage(w http.ResponseWriter, to string) {
	s.render(w, audience{}, "login", http.StatusOK, layoutData{Title: "Redirecting…", Refresh: autoRefresh{To: to}, Main: loginForm{Headline: "Redirecting…"}})
}

// loginByLink starts a session from a link printed by "quorumta web".
func (s *Server) loginByLink(w http.ResponseWriter, r *http.Request) {
	if !s.o.Auth.LoginWithLink(w, r) {
		s.renderLogin(w, http.StatusUnauthorized, loginForm{
			Back: "/", Error: "This login link is invalid, has expired or has already been used. Run “quorumta web” to get a new one.",
		})
		return
	}
	s.prefetchOverview(r)
	s.redirectByPage(w, localPath(r.FormValue("to")))
}

// resumeSession continues the session of a page that has moved here from another node. With "check", it only reports
// whether it would, so that the page can stay where it is otherwise.
func (s *Server) resumeSession(w http.ResponseWriter, r *http.Request) {
	to := localPath(r.PostFormValue("to"))
	switch check := r.PostFormValue("check") != ""; {
	case check && s.o.Auth.AcceptsHandover(r):
		w.Header().Set("Access-Control-Allow-Origin", r.Header.Get("Origin"))
		w.WriteHeader(http.StatusNoContent)
	case !check && s.o.Auth.ResumeSession(w, r):
		s.redirectByPage(w, to)
	default:
		s.renderLogin(w, http.StatusUnauthorized, loginForm{Back: to, Error: "Your session could not be continued on this node."})
	}
}

// logout ends the session and shows the login page.
func (s *Server) logout(w http.ResponseWriter, r *http.Request) {
	if r.Header.Get("Sec-Fetch-Site") != "cross-site" { // other sites must not end a session
		s.o.Auth.Logout(w, r)
	}
	s.renderLogin(w, http.StatusOK, loginForm{Back: "/"})
}
