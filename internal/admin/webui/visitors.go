package webui

import (
	"net/http"
	"net/url"
	"strings"
	"unicode"
	"unicode/utf8"

	"quorumta/internal/admin/webui/access"
	"quorumta/internal/admin/webui/templates"
)

// loginForm is the template data of the login page.
type entry struct {
	Headline, Text, Mistake string
	Passwords               bool
	Provider                string
	Name, Back              string
	Ways                    []string
}

// serveUnauthenticated responds to a request without a valid session, normally with the login page. A
// cross-site GET is first reloaded from our own page, because browsers withhold the SameSite=Strict session
// cookie from it.
func (s *Server) stranger(w http.ResponseWriter, r *http.Request, who access.Person) {
	if part, ok := r.Context().Value(partKey{}).(*[]byte); ok {
		*part = nil
		return
	}
	if r.Header.Get("Sec-Fetch-Site") == "cross-site" && r.Method == http.MethodGet {
		s.send(w, "login", http.StatusOK, templates.Frame{Title: "Redirecting…", Again: templates.Again{To: r.URL.RequestURI()}, Main: entry{Headline: "Redirecting…"}})
		return
	}
	mistake := ""
	if who.Name != "" {
		mistake = who.Name + " no longer has access to the web UI."
	}
	back := "/"
	if r.Method == http.MethodGet {
		back = r.URL.RequestURI()
	}
	s.entrance(w, http.StatusUnauthorized, entry{Back: back, Mistake: mistake})
}

// renderLogin writes the login page with the configured login methods.
func (s *Server) entrance(w http.ResponseWriter, status int, e entry) {
	e.Headline = "Log in"
	e.Passwords, e.Provider = s.o.Door.Ways()
	if !e.Passwords && e.Provider == "" {
		e.Text = "Password login is not configured."
	}
	e.Ways = append(e.Ways, "To log in without a password, import an administrator certificate into your browser, or run “quorumta web” on a node to get a login link.")
	s.send(w, "login", status, templates.Frame{Title: "Log in", Main: e})
}

// localPath returns to if it is a path within the web UI, and "/" otherwise. This prevents open redirects.
func within(to string) string {
	u, err := url.Parse(to)
	if err != nil || u.IsAbs() || u.Host != "" || !strings.HasPrefix(to, "/") || strings.HasPrefix(to, "//") || strings.ContainsAny(to, "\\\r\n\t") {
		return "/"
	}
	return to
}

// showLogin serves the login page.
func (s *Server) askLogin(w http.ResponseWriter, r *http.Request) {
	s.entrance(w, http.StatusOK, entry{Back: within(r.FormValue("to"))})
}

// login handles a password login and redirects to the requested page.
func (s *Server) login(w http.ResponseWriter, r *http.Request) {
	name, to := r.PostFormValue("name"), within(r.PostFormValue("to"))
	if err := s.o.Door.Login(w, r, name, r.PostFormValue("password")); err != nil {
		s.entrance(w, http.StatusUnauthorized, entry{Back: to, Name: name, Mistake: sentence(err.Error())})
		return
	}
	s.foresee(r)
	http.Redirect(w, r, to, http.StatusSeeOther)
}

// sentence capitalizes text and ends it with a period.
func sentence(text string) string {
	first, size := utf8.DecodeRuneInString(text)
	if size == 0 {
		return ""
	}
	return string(unicode.ToUpper(first)) + strings.TrimSuffix(text[size:], ".") + "."
}

// startOpenID redirects the browser to the OpenID provider.
func (s *Server) toProvider(w http.ResponseWriter, r *http.Request) {
	to := within(r.FormValue("to"))
	if _, provider := s.o.Door.Ways(); provider == "" {
		s.entrance(w, http.StatusNotFound, entry{Back: to})
		return
	}
	if err := s.o.Door.Send(w, r, to); err != nil {
		s.o.Log.WarnContext(r.Context(), "OpenID login to the web UI is unavailable", "error", err)
		s.entrance(w, http.StatusBadGateway, entry{Back: to, Mistake: "The OpenID provider is not responding. Try again in a moment, or use another login method."})
	}
}

// finishOpenID completes a login when the browser returns from the OpenID provider.
func (s *Server) fromProvider(w http.ResponseWriter, r *http.Request) {
	if _, provider := s.o.Door.Ways(); provider == "" {
		s.entrance(w, http.StatusNotFound, entry{Back: "/"})
		return
	}
	to, err := s.o.Door.Back(w, r)
	if err != nil {
		s.o.Log.WarnContext(r.Context(), "OpenID login to the web UI refused", "error", err)
		s.entrance(w, http.StatusUnauthorized, entry{Back: "/", Mistake: sentence(err.Error())})
		return
	}
	s.foresee(r)
	s.goOn(w, within(to))
}

// redirectByPage serves a page that navigates to the given path. An HTTP redirect would still count as
// cross-site, and the browser would withhold the session cookie.
func (s *Server) goOn(w http.ResponseWriter, to string) {
	s.send(w, "login", http.StatusOK, templates.Frame{Title: "Redirecting…", Again: templates.Again{To: to}, Main: entry{Headline: "Redirecting…"}})
}

// loginByLink starts a session from a link printed by "quorumta web".
func (s *Server) enter(w http.ResponseWriter, r *http.Request) {
	if !s.o.Door.Enter(w, r) {
		s.entrance(w, http.StatusUnauthorized, entry{Back: "/", Mistake: "This login link is invalid or has expired. Run “quorumta web” to get a new one."})
		return
	}
	s.foresee(r)
	s.goOn(w, within(r.FormValue("to")))
}

// logout ends the session and shows the login page.
func (s *Server) leave(w http.ResponseWriter, r *http.Request) {
	if r.Header.Get("Sec-Fetch-Site") != "cross-site" { // other sites must not end a session
		s.o.Door.Leave(w, r)
	}
	s.entrance(w, http.StatusOK, entry{Back: "/"})
}
