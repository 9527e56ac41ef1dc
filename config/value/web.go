package value

import (
	"net"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"quorumta/mail"
)

// Web configures the web UI.
type Web struct {
	Listen      string     `yaml:"listen" type:"host:port" show:"shown" doc:"Address of the [web UI](web-ui.md). The web UI is disabled unless this is set"`
	TLS         string     `yaml:"tls" type:"~on~, ~off~" default:"on" zero:"unset" show:"shown" doc:"Whether the web UI uses HTTPS. ~off~ is for a reverse proxy on the same host and requires a loopback address in ~web.listen~"`
	Certificate string     `yaml:"certificate" type:"name" unset:"~tls.cert~" show:"shown" doc:"Name of the entry in ~certificates~ that the web UI presents"`
	URL         string     `yaml:"url" type:"URL" unset:"built from the host name and port" show:"url" doc:"URL at which browsers reach this node's web UI. Required for OpenID Connect"`
	Passwords   string     `yaml:"passwords" path:"file secret table" apply:"reload" doc:"Password file for web UI users, with one ~NAME:HASH~ entry per line"`
	Logins      []string   `yaml:"logins" type:"list of names" show:"shown" doc:"Authentication backends from ~logins~ that check web UI passwords"`
	OpenID      *WebOpenID `yaml:"openid" doc:"Enables single sign-on with OpenID Connect. See [Logging in](web-ui.md#logging-in)"`
	Roles       WebRoles   `yaml:"roles" apply:"reload"`
	Teams       []WebTeam  `yaml:"teams" apply:"reload" doc:"Users and groups that have a role only for the mail of some applications. See [Limit access to applications](access-control.md#limit-access-to-applications)"`
}

// WebOpenID configures web UI login through an OpenID Connect provider.
type WebOpenID struct {
	Issuer     string `yaml:"issuer" type:"URL" unset:"required with ~web.listen~" show:"url" doc:"Issuer URL of the OpenID provider"`
	ClientID   string `yaml:"client_id" unset:"required with ~web.listen~" show:"shown" doc:"Client ID under which the web UI is registered with the provider"`
	SecretFile string `yaml:"secret_file" path:"file secret" doc:"File that contains the client secret. It must have mode 0600"`
	Name       string `yaml:"name" default:"email" zero:"unset" show:"shown" doc:"Claim that contains the user name. Use ~a.b~ for a claim ~b~ nested in ~a~"`
	Groups     string `yaml:"groups" default:"groups" zero:"unset" show:"shown" doc:"Claim that contains the user's groups, which you can list in ~web.roles~"`
	CA         string `yaml:"ca" unset:"system CAs" path:"file" doc:"CA certificates used to verify the OpenID provider"`
}

// WebRoles assigns web UI roles to user names or provider groups. "*" matches every user.
type WebRoles struct {
	Viewer   []string `yaml:"viewer" legacy:"look" type:"list of names" show:"shown" doc:"Users and groups with read-only access to everything except message content. ~\"*\"~ matches every user who can log in"`
	Operator []string `yaml:"operator" legacy:"operate" type:"list of names" show:"shown" doc:"Users and groups that have the viewer's permissions and can also manage messages, destinations and nodes"`
	Admin    []string `yaml:"admin" legacy:"administer" type:"list of names" show:"shown" doc:"Users and groups that have all permissions"`
}

// WebTeam assigns web UI roles that are limited to the mail of some applications.
type WebTeam struct {
	Applications []string `yaml:"applications" type:"list of applications" unset:"required with ~web.listen~" show:"shown" doc:"Applications whose mail the team sees, such as ~billing~, ~login:NAME~ or ~client:ADDRESS~"`
	Viewer       []string `yaml:"viewer" type:"list of names" show:"shown" doc:"Users and groups, written as in ~web.roles~, that can search, chart and export this mail"`
	Operator     []string `yaml:"operator" type:"list of names" show:"shown" doc:"Users and groups that can also pause these applications, and hold, release, retry, edit, bounce, remove and resend their mail"`
	Allow        []string `yaml:"allow" type:"list of names" show:"shown" doc:"Further privileges of the operators: ~new-recipients~ (send mail to any address, which discloses it), ~release-quarantine~ (deliver mail that a policy rule holds) and ~credentials~ (add credentials)"`
}

// ApplicationNames returns the canonical names of the team's valid applications.
func (t *WebTeam) ApplicationNames() (names []string) {
	for _, text := range t.Applications {
		if a, err := mail.ParseApplication(text); err == nil {
			names = append(names, a.String())
		}
	}
	return names
}

// AllTeams returns the teams of web.teams, followed by one for each application that names a viewer or an operator.
func (v *Web) AllTeams(applications []Application) []WebTeam {
	teams := slices.Clone(v.Teams)
	for i := range applications {
		if a := &applications[i]; len(a.Viewer)+len(a.Operator) > 0 {
			teams = append(teams, WebTeam{Applications: []string{a.Name}, Viewer: a.Viewer, Operator: a.Operator})
		}
	}
	return teams
}

// checkTeams validates web.teams and calls addError for each error.
func (v *Web) checkTeams(addError func(key, message, hint string)) {
	for i, t := range v.Teams {
		key := "teams[" + strconv.Itoa(i) + "]"
		if len(t.Applications) == 0 {
			addError(key, "this team has no applications", "for example: applications: [billing]")
		}
		for j, text := range t.Applications {
			if _, err := mail.ParseApplication(text); err != nil {
				addError(key+".applications["+strconv.Itoa(j)+"]", err.Error(), "")
			}
		}
		for j, name := range t.Allow {
			if name != "new-recipients" && name != "release-quarantine" && name != "credentials" {
				addError(key+".allow["+strconv.Itoa(j)+"]", "unknown privilege "+strconv.Quote(name), "use new-recipients, release-quarantine or credentials")
			}
		}
		if len(t.Viewer)+len(t.Operator) == 0 {
			addError(key, "this team has no members", `for example: viewer: ["group:support"]`)
		}
	}
}

// checkRoles validates web.roles against the teams, and calls addError for each error.
func (v *Web) checkRoles(addError func(key, message, hint string), applications []Application) {
	members := slices.Concat(v.Roles.Viewer, v.Roles.Operator, v.Roles.Admin)
	teams := v.AllTeams(applications)
	switch {
	case (v.Passwords != "" || v.Logins != nil || v.OpenID != nil) && len(members)+len(teams) == 0:
		addError("roles", "no web UI roles are assigned, so users who log in would have no access", `for example: roles: {viewer: ["*"], operator: [lena]}`)
	case len(teams) > 0 && slices.Contains(members, "*"):
		team := "web.teams"
		if len(v.Teams) == 0 {
			team = "the team of application " + teams[0].Applications[0]
		}
		addError("roles", `"*" in web.roles lets every user see all mail, including the members of `+team,
			"list the users or groups that may see all mail instead")
	}
}

// Files returns pointers to the file paths that are set, by configuration key.
func (v *Web) Files() map[string]*string {
	all := map[string]*string{"passwords": &v.Passwords}
	if o := v.OpenID; o != nil {
		all["openid.secret_file"] = &o.SecretFile
		all["openid.ca"] = &o.CA
	}
	for key, path := range all {
		if *path == "" {
			delete(all, key)
		}
	}
	return all
}

// Check validates the web section and calls addError for each error. hasCertificate is true if a TLS certificate is
// available. The teams of the applications count like those of web.teams.
func (v *Web) Check(addError func(key, message, hint string), hasCertificate bool, applications []Application) {
	if v.TLS != "" && v.TLS != "on" && v.TLS != "off" {
		addError("tls", strconv.Quote(v.TLS)+" is not a valid value", "use on or off")
	}
	switch {
	case v.Listen == "":
		return
	case v.TLS == "off" && !isLoopback(v.Listen):
		addError("tls", "the web UI allows \"tls: off\" only on a loopback address, to protect passwords",
			"set \"listen: 127.0.0.1:PORT\", or remove \"tls: off\"")
	case v.TLS != "off" && !hasCertificate:
		addError("listen", "the web UI requires a TLS certificate",
			"add a top-level section tls: {cert: …, key: …}, or listen on a loopback address and set \"tls: off\" in this section")
	}
	if u, err := url.Parse(v.URL); v.URL != "" && (!isHTTPURL(v.URL) || err != nil || strings.Trim(u.Path, "/") != "") {
		addError("url", strconv.Quote(v.URL)+" is not a valid URL for the web UI",
			"use a URL without a path, such as https://mail.example:8443 (the web UI needs its own host name or port)")
	}
	if o := v.OpenID; o != nil {
		if !isHTTPURL(o.Issuer) {
			addError("openid.issuer", "\"issuer\" must be the URL of the OpenID provider", "for example: issuer: https://accounts.example")
		}
		if o.ClientID == "" {
			addError("openid.client_id", "client_id is missing", "set it to the client ID under which the web UI is registered with the provider")
		}
		if v.URL == "" {
			addError("url", "OpenID Connect requires the URL of the web UI",
				"set url: https://mail.example:8443, and register https://mail.example:8443/login/openid/back as the redirect URI with the provider")
		}
	}
	v.checkRoles(addError, applications)
	v.checkTeams(addError)
}

// isHTTPURL reports whether text is an http or https URL with a host.
func isHTTPURL(text string) bool {
	u, err := url.Parse(text)
	return err == nil && (u.Scheme == "https" || u.Scheme == "http") && u.Host != ""
}

// isLoopback reports whether a host:port address refers to localhost or a loopback IP address.
func isLoopback(address string) bool {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return false
	}
	ip, err := netip.ParseAddr(host)
	return strings.EqualFold(host, "localhost") || (err == nil && ip.IsLoopback())
}
