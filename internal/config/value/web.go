package value

import (
	"net"
	"net/netip"
	"net/url"
	"strconv"
	"strings"
)

// Web configures the web UI.
type Web struct {
	// Listen is host:port; "" is off.
	Listen string `yaml:"listen"`
	// TLS is on or off; "" means on. Off is for a proxy on the same machine.
	TLS string `yaml:"tls"`
	// Certificate names an entry of certificates to use instead of tls.cert.
	Certificate string `yaml:"certificate"`
	// URL is where browsers reach this node's web UI; "" builds it from the host name and port.
	URL string `yaml:"url"`
	// Passwords is a file with a name and a hash on each line.
	Passwords string `yaml:"passwords"`
	// Logins names the authentication backends that check passwords.
	Logins []string   `yaml:"logins"`
	OpenID *WebOpenID `yaml:"openid"`
	Roles  WebRoles   `yaml:"roles"`
}

// WebOpenID configures web UI login through an OpenID Connect provider.
type WebOpenID struct {
	Issuer     string `yaml:"issuer"`
	ClientID   string `yaml:"client_id"`
	SecretFile string `yaml:"secret_file"`
	// Name and Groups are the claims that contain the user name and groups.
	Name   string `yaml:"name"`
	Groups string `yaml:"groups"`
	// CA is a file of CA certificates to trust instead of the system's.
	CA string `yaml:"ca"`
}

// WebRoles assigns web UI roles to user names or provider groups. "*" matches every user.
type WebRoles struct {
	Viewer   []string `yaml:"viewer"`
	Operator []string `yaml:"operator"`
	Admin    []string `yaml:"admin"`
}

// Files returns pointers to the file paths that are set, by configuration key.
func (v *Web) Files() map[string]*string {
	all := map[string]*string{"passwords": &v.Passwords}
	if o := v.OpenID; o != nil {
		all["openid.secret_file"], all["openid.ca"] = &o.SecretFile, &o.CA
	}
	for key, path := range all {
		if *path == "" {
			delete(all, key)
		}
	}
	return all
}

// Check validates the web section and calls addError for each error. certified is true if a TLS certificate is
// available.
func (v *Web) Check(addError func(key, message, hint string), certified bool) {
	if v.TLS != "" && v.TLS != "on" && v.TLS != "off" {
		addError("tls", strconv.Quote(v.TLS)+" is not a valid value", "use on or off")
	}
	switch {
	case v.Listen == "":
		return
	case v.TLS == "off" && !isLoopback(v.Listen):
		addError("tls", "the web UI allows \"tls: off\" only on a loopback address, to protect passwords", "set \"listen: 127.0.0.1:PORT\", or remove \"tls: off\"")
	case v.TLS != "off" && !certified:
		addError("listen", "the web UI requires a TLS certificate", "add a top-level section tls: {cert: …, key: …}, or listen on a loopback address and set \"tls: off\" in this section")
	}
	if u, err := url.Parse(v.URL); v.URL != "" && (!isHTTPURL(v.URL) || err != nil || strings.Trim(u.Path, "/") != "") {
		addError("url", strconv.Quote(v.URL)+" is not a valid URL for the web UI", "use a URL without a path, such as https://mail.example:8443 (the web UI needs its own host name or port)")
	}
	if o := v.OpenID; o != nil {
		if !isHTTPURL(o.Issuer) {
			addError("openid.issuer", "\"issuer\" must be the URL of the OpenID provider", "for example: issuer: https://accounts.example")
		}
		if o.ClientID == "" {
			addError("openid.client_id", "client_id is missing", "set it to the client ID under which the web UI is registered with the provider")
		}
		if v.URL == "" {
			addError("url", "OpenID Connect requires the URL of the web UI", "set url: https://mail.example:8443, and register https://mail.example:8443/login/openid/back as the redirect URI with the provider")
		}
	}
	if r := v.Roles; (v.Passwords != "" || v.Logins != nil || v.OpenID != nil) && len(r.Viewer)+len(r.Operator)+len(r.Admin) == 0 {
		addError("roles", "no web UI roles are assigned, so users who log in would have no access", `for example: roles: {viewer: ["*"], operator: [lena]}`)
	}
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
	return strings.EqualFold(host, "localhost") || err == nil && ip.IsLoopback()
}
