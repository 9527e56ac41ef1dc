package setup

import (
	"bytes"
	"crypto/sha256"
	"crypto/x509"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/cockroachdb/pebble/v2/vfs"

	"quorumta/cluster/control"
	"quorumta/cluster/identity"
	"quorumta/config"
	"quorumta/config/value"
	"quorumta/internal/textfile"
	"quorumta/mail"
	"quorumta/node/pki"
)

// The functions in this file let a setup command be repeated. Each compares the files of an earlier run with the
// request, and changes nothing. Settings that the request does not determine may have been edited since.

// Verify returns an error unless p.Dir holds a complete cluster that matches the plan.
func (p Plan) Verify() error {
	var first []byte
	for _, n := range p.Nodes {
		ca, err := p.verifyNode(filepath.Join(p.Dir, n.Name, configFile), n, p.hostname(n))
		if err != nil {
			return err
		}
		if first != nil && !bytes.Equal(ca, first) {
			return fmt.Errorf("%s and %s in %s have different CA certificates, so they do not form one cluster", p.Nodes[0].Name, n.Name, p.Dir)
		}
		first = ca
	}
	admin := filepath.Join(p.Dir, "admin")
	if _, err := textfile.LoadKeyPair(filepath.Join(admin, "admin.pem"), filepath.Join(admin, "admin.key")); err != nil {
		return incompleteSetupError(err)
	}
	return nil
}

// Verify returns the path of the machine's configuration, and an error unless it matches the plan.
func (m Machine) Verify() (config string, err error) {
	config = filepath.Join(m.Dir, configFile)
	_, err = m.verifyNode(config, m.Nodes[0], m.Hostname)
	return config, err
}

// incompleteSetupError wraps the error from a file that an earlier run should have written.
func incompleteSetupError(err error) error {
	return fmt.Errorf("the existing setup is incomplete or invalid; repair it or move it aside: %w", err)
}

// differences collects the settings in which existing files differ from a request.
type differences []error

// compare records a difference between the existing and the requested value of a setting.
func (d *differences) compare(setting, existing, requested string) {
	if existing != requested {
		*d = append(*d, fmt.Errorf("  %s is %q, but %q was requested", setting, existing, requested))
	}
}

// err returns an error that lists the differences in the file at path, or nil if there are none.
func (d differences) err(path string) error {
	if len(d) == 0 {
		return nil
	}
	return fmt.Errorf("%s differs from the request and was left unchanged; edit the file or the flags:\n%w", path, errors.Join(d...))
}

// verifyNode compares the configuration at path with the plan for n, and returns the node's CA certificate.
func (p Plan) verifyNode(path string, n Node, hostname string) (ca []byte, err error) {
	f, ca, err := loadWithKeys(path)
	if err != nil {
		return nil, err
	}
	members := map[string]string{}
	for _, m := range p.Nodes {
		members[m.Name] = m.Address()
	}
	var d differences
	d.compare("node", f.Node, n.Name)
	d.compare("hostname", f.Hostname, hostname)
	existing := maps.Clone(f.Cluster.Members)
	if HasData(f) { // the node adds the members that join later
		maps.DeleteFunc(existing, func(name, _ string) bool { return members[name] == "" })
	}
	d.compare("cluster.members", fmt.Sprint(existing), fmt.Sprint(members))
	d.compare("cluster.zone", f.Cluster.Zone, n.Zone)
	d.compare("the use of ACME", strconv.FormatBool(f.ACME != nil), strconv.FormatBool(p.Signed))
	if postmaster, err := mail.ParseAddress(p.Postmaster); err == nil && p.Postmaster != "" {
		d.compare("postmaster", mail.Address(f.Postmaster).String(), postmaster.String())
	}
	var trusted []netip.Prefix
	if nets := f.Nets["trusted"]; nets != nil {
		for _, prefix := range nets.List {
			trusted = append(trusted, netip.Prefix(prefix))
		}
	}
	loopbackRelays := slices.ContainsFunc(f.Policy.RCPT, func(r value.Rule) bool { return r.Name == "loopback" })
	if !loopbackRelays || formatNetworks(trusted) != formatNetworks(withLoopback(p.Trust)) {
		d.compare("nets.trusted", formatNetworks(trusted), formatNetworks(p.Trust))
	}
	p.compareSmarthost(&d, f)
	p.compareFeatures(&d, f)
	return ca, d.err(path)
}

// compareFeatures checks that f has the requested submission listener, fallback queue, web UI, alert webhook, signing
// domains and certificate. It may have more, since commands add keys.
func (p Plan) compareFeatures(d *differences, f *config.File) {
	if p.Submission && !slices.ContainsFunc(f.Listeners, func(l value.Listener) bool { return len(l.Logins) > 0 }) {
		*d = append(*d, errors.New("  no listener has logins, but submission was requested"))
	}
	if p.FallbackQueue && !slices.ContainsFunc(f.Listeners, func(l value.Listener) bool { return l.FallbackQueue != "" }) {
		*d = append(*d, errors.New("  no listener sets fallback_queue, but the fallback queue was requested"))
	}
	if p.OpenRelay && !slices.ContainsFunc(f.Listeners, func(l value.Listener) bool { return l.OpenRelay }) {
		*d = append(*d, errors.New("  no listener sets open_relay, but an open relay was requested"))
	}
	if p.Web && f.Web.Listen == "" {
		*d = append(*d, errors.New("  web.listen is not set, but the web UI was requested"))
	}
	if p.AlertWebhookURL != "" && !slices.ContainsFunc(f.Alerts.Channels, p.isRequestedWebhook) {
		*d = append(*d, errors.New("  no alert channel has the requested webhook URL and format"))
	}
	for _, k := range p.DKIM {
		if !slices.ContainsFunc(f.DKIM, func(r value.DKIM) bool { return r.Domain == strconv.Quote(k.Domain) }) {
			*d = append(*d, fmt.Errorf("  no dkim rule has the requested domain %s", k.Domain))
		}
	}
	d.compareCertificate(f, p.Certificate)
}

// isRequestedWebhook reports whether c is the plan's alert webhook.
func (p Plan) isRequestedWebhook(c config.AlertChannel) bool {
	if c.Webhook == nil || c.Webhook.Format != p.AlertWebhookFormat {
		return false
	}
	url, err := os.ReadFile(c.Webhook.URLFile)
	return err == nil && string(bytes.TrimSpace(url)) == p.AlertWebhookURL
}

// compareCertificate records a difference if a certificate was requested and f has another.
func (d *differences) compareCertificate(f *config.File, requested *MailCertificate) {
	if requested == nil {
		return
	}
	for _, name := range requested.Names {
		if pair, err := textfile.LoadKeyPair(f.TLS.Cert, f.TLS.Key); err != nil || pair.Leaf.VerifyHostname(name) != nil {
			*d = append(*d, fmt.Errorf("  tls.cert is not valid for %s", name))
		}
	}
	if chain, _ := os.ReadFile(f.TLS.Cert); requested.Chain != nil && !bytes.Equal(chain, requested.Chain) {
		*d = append(*d, errors.New("  tls.cert is not the requested certificate"))
	}
}

// formatNetworks formats a set of networks regardless of their order.
func formatNetworks(networks []netip.Prefix) string {
	set := map[string]bool{}
	for _, n := range networks {
		set[n.Masked().String()] = true
	}
	return fmt.Sprint(slices.Sorted(maps.Keys(set)))
}

// compareSmarthost compares the smarthost and its credentials. It never records the password.
func (p Plan) compareSmarthost(d *differences, f *config.File) {
	var hosts, requested []string
	for _, r := range f.Routers {
		if r.Name == "smarthost" {
			hosts = slices.Concat(r.Hosts...)
		}
	}
	if p.Smarthost != "" {
		requested = []string{p.Smarthost}
	}
	d.compare("the smarthost", fmt.Sprint(hosts), fmt.Sprint(requested))
	var user, passwordFile string
	for _, t := range f.Transports {
		if t.Name == "smarthost" && t.SMTP != nil && len(t.SMTP.Auth) > 0 {
			user = t.SMTP.Auth[0].User
			passwordFile = t.SMTP.Auth[0].PasswordFile
		}
	}
	if p.Login == nil {
		d.compare("the smarthost's user", user, "")
		return
	}
	d.compare("the smarthost's user", user, p.Login.User)
	if password, err := os.ReadFile(passwordFile); err != nil || !bytes.Equal(password, p.Login.Password) {
		*d = append(*d, errors.New("  the smarthost's password file is missing or has another password"))
	}
}

// loadWithKeys loads a node's configuration and checks that its certificates are complete. It also returns the
// CA certificate.
func loadWithKeys(path string) (f *config.File, ca []byte, err error) {
	f, err = LoadWithoutPushedFiles(path)
	if err != nil {
		return nil, nil, incompleteSetupError(err)
	}
	own := f.Cluster.TLS
	pair, keyErr := textfile.LoadKeyPair(own.Cert, own.Key)
	roots, rootsErr := textfile.LoadRoots(own.CA)
	err = errors.Join(keyErr, rootsErr)
	if err == nil { // the node renews an expired certificate
		_, err = pair.Leaf.Verify(x509.VerifyOptions{Roots: roots, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}, CurrentTime: pair.Leaf.NotAfter})
	}
	if err == nil && f.TLS.Cert != "" {
		_, err = textfile.LoadKeyPair(f.TLS.Cert, f.TLS.Key)
	}
	if err == nil {
		ca, err = pki.ReadCertificate(own.CA)
	}
	if err != nil {
		return nil, nil, incompleteSetupError(err)
	}
	return f, ca, nil
}

// Verify returns the admission of the node configured at path. It fails unless that node has joined the token's
// cluster as n requests.
func (n JoinOptions) Verify(path string) (*Admission, error) {
	f, ca, err := loadWithKeys(path)
	if err != nil {
		return nil, err
	}
	a, m, err := readMembership(f)
	if err != nil {
		return nil, err
	}
	if a == nil {
		return nil, fmt.Errorf("%s exists, but the node has no data and no record of joining a cluster; if it has lost its data, run quorumta cluster rejoin", path)
	}
	if !slices.ContainsFunc(append(m.Authorities, ca), func(der []byte) bool { return sha256.Sum256(der) == n.Token.CA }) {
		return nil, fmt.Errorf("%s belongs to another cluster than the token, or the token predates a CA rotation", path)
	}
	host, port, _ := net.SplitHostPort(f.Cluster.Members[f.Node]) // "" differs from any request
	var d differences
	if n.Name != "" {
		d.compare("node", f.Node, n.Name)
	}
	if n.Host != "" {
		d.compare("the node's address", host, n.Host)
	}
	d.compare("the node's port", port, strconv.Itoa(n.Port))
	d.compare("cluster.zone", f.Cluster.Zone, n.Zone)
	d.compare("cluster.witness", strconv.FormatBool(f.Cluster.Witness), strconv.FormatBool(n.Witness))
	d.compareCertificate(f, n.Certificate)
	return a, d.err(path)
}

// ReadAdmission returns the node's admission to a cluster, as recorded in its own files, or nil if it has no
// data and has not just joined. It fails if the data is another node's, or shows that the node has left.
func ReadAdmission(f *config.File) (*Admission, error) {
	a, _, err := readMembership(f)
	return a, err
}

// readMembership is like ReadAdmission, and also returns the node's last cluster map, which may be empty.
func readMembership(f *config.File) (*Admission, control.Map, error) {
	var m control.Map
	if existingData(f) == "" {
		first, err := ReadFirstStart(filepath.Dir(f.Path()), f.Node)
		if err != nil || !first.Joining {
			return nil, m, err
		}
		return &Admission{Node: f.Node, Incarnation: first.Incarnations[f.Node], Cluster: first.Cluster, Config: f.Path(), Members: first.Members}, m, nil
	}
	id, err := identity.Open(identity.Options{FS: vfs.Default, Dir: f.DataDir, Name: f.Node, Witness: f.Cluster.Witness})
	if err != nil {
		return nil, m, err
	}
	text, err := id.Map()
	if err == nil && text != nil {
		m, err = control.DecodeMap(text)
	}
	if err != nil {
		return nil, m, fmt.Errorf("cannot read the cluster map in %s: %w", f.DataDir, err)
	}
	self, listed := m.Member(f.Node)
	if id.Obsolete().Cause != "" || self.Leaving || (id.Admitted() && (!listed || self.Incarnation != id.Incarnation())) {
		return nil, m, fmt.Errorf("%s shows that %s has been removed from its cluster or replaced; to add it again, run quorumta cluster rejoin", f.DataDir, f.Node)
	}
	a := &Admission{Node: f.Node, Incarnation: id.Incarnation(), Cluster: id.Cluster(), Config: f.Path(), Members: maps.Clone(f.Cluster.Members)}
	if listed {
		a.Members = map[string]string{}
		for _, x := range m.Members {
			a.Members[x.Name] = x.Address
		}
	}
	ca, err := pki.ReadCertificate(f.Cluster.TLS.CA)
	if err != nil {
		return nil, m, err
	}
	return a, m, CheckDataCA(f.DataDir, sha256.Sum256(ca))
}
