package setup

import (
	"embed"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"text/template"
	"time"

	"quorumta/cluster/control"
	"quorumta/node/pki"
)

//go:embed *.tmpl
var templates embed.FS

// configFile is the name of a node's configuration file.
const configFile = "quorumta.yaml"

// Plan describes a cluster for Write to create.
type Plan struct {
	// Dir receives the CA and one directory for each node and for the administrator.
	Dir   string
	Nodes []Node
	// Domain is appended to node names to form host names.
	Domain string
	// Smarthost is the host:port that receives all mail; "" means MX delivery.
	Smarthost string
	// Login holds the credentials for Smarthost, or is nil.
	Login *SmarthostLogin
	// Postmaster receives alerts and mail for local accounts. Without it, a Machine delivers that mail to mailboxes and
	// other nodes route it normally.
	Postmaster string
	// AlertWebhookURL, unless it is "", also receives alerts, in the format AlertWebhookFormat.
	AlertWebhookURL, AlertWebhookFormat string
	// Mailboxes makes a single node without a Postmaster use mailboxes, as a Machine does.
	Mailboxes bool
	// Aliases is the alias file for a Machine or for Mailboxes, or "".
	Aliases string
	// Trust lists the networks that may relay. Loopback is added if the nodes run on loopback.
	Trust []netip.Prefix
	// OpenRelay declares that these networks may be the whole internet.
	OpenRelay bool
	// FallbackQueue lets these networks use the fallback queue.
	FallbackQueue bool
	// Signed obtains the SMTP certificate from Let's Encrypt.
	Signed bool
	// Certificate is the SMTP certificate of all nodes. If it is nil, one is generated for each.
	Certificate *MailCertificate
	// Submission adds a listener for authenticated users, their password table, and a limit on their failures.
	Submission bool
	// Web enables the web UI.
	Web bool
	// DKIM lists the keys that sign outbound mail.
	DKIM []SigningKey
	// ServiceUser runs the nodes that have their own hosts, or is "".
	ServiceUser string
	// Now dates the certificates.
	Now time.Time
}

// Node is one node of a plan.
type Node struct {
	Name    string
	Host    string
	Zone    string // optional
	Cluster int    // cluster port
	SMTP    int
	Admin   int
	Metrics int
	// OwnHost is set if no other node shares the host.
	OwnHost bool
}

// ErrExists is wrapped by Write if a path that it would create exists.
var ErrExists = errors.New("already exists: choose another --dir or move it aside")

// PlanNodesOnOneHost plans the nodes n1, n2, … on one host. Node i uses the documented ports: port+i for the cluster,
// port+100+i for SMTP, port+200+i for administration and port+300+i for metrics.
func PlanNodesOnOneHost(n int, host string, port int) []Node {
	var nodes []Node
	for i := 1; i <= n; i++ {
		nodes = append(nodes, Node{
			Name: "n" + strconv.Itoa(i), Host: host,
			Cluster: port + i, SMTP: port + 100 + i, Admin: port + 200 + i, Metrics: port + 300 + i,
		})
	}
	return nodes
}

// PlanNodesOnHosts plans one node per host, all with the same ports. hosts maps node names to addresses.
func PlanNodesOnHosts(hosts map[string]string, names []string, port int) []Node {
	var nodes []Node
	for _, name := range names {
		nodes = append(nodes, Node{
			Name: name, Host: hosts[name], OwnHost: true,
			Cluster: port, SMTP: 25, Admin: port + 80, Metrics: 9125,
		})
	}
	return nodes
}

// Write creates the files of the planned cluster. It writes nothing if any of its top-level paths exists.
func Write(p Plan) error {
	names := []string{"ca.pem", "ca.key", "admin"}
	for _, n := range p.Nodes {
		names = append(names, n.Name)
	}
	for _, name := range names {
		if err := RequireAbsent(filepath.Join(p.Dir, name)); err != nil {
			return err
		}
	}
	if err := os.MkdirAll(p.Dir, 0o755); err != nil {
		return fmt.Errorf("cannot create the cluster's directory: %w", err)
	}
	ca, err := pki.NewAuthority(p.Now)
	if err != nil {
		return err
	}
	if err := ca.Save(p.Dir); err != nil {
		return err
	}
	first := FirstStart{Cluster: randomHex(16), Incarnations: map[string]string{}}
	for _, n := range p.Nodes {
		first.Incarnations[n.Name] = NewIncarnation()
	}
	for _, n := range p.Nodes {
		first.Node = n.Name
		if err := p.writeNode(n, ca, first); err != nil {
			return fmt.Errorf("node %s: %w", n.Name, err)
		}
	}
	return p.writeAdmin(ca)
}

// writeNode writes one node's directory. It includes the CA key, so that any node can admit new ones.
func (p Plan) writeNode(n Node, ca *pki.Authority, first FirstStart) error {
	dir := filepath.Join(p.Dir, n.Name)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	if err := ca.Save(dir); err != nil {
		return err
	}
	if err := ca.Issue(dir, control.Certificate{Name: n.Name, Incarnation: first.Incarnations[n.Name]},
		[]string{n.Name, n.Host, p.hostname(n)}, p.Now); err != nil {
		return err
	}
	if err := p.Certificate.write(dir, []string{p.hostname(n), n.Host}, p.Now); err != nil {
		return err
	}
	if err := errors.Join(first.Write(dir), p.writeSecretFiles(dir)); err != nil {
		return err
	}
	return p.writeConfig(n, filepath.Join(dir, configFile))
}

// writeAdmin writes the directory with the administrator's client certificate.
func (p Plan) writeAdmin(ca *pki.Authority) error {
	dir := filepath.Join(p.Dir, "admin")
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return fmt.Errorf("cannot create the directory for the admin credentials: %w", err)
	}
	if err := os.WriteFile(filepath.Join(dir, "ca.pem"), ca.PEM(), 0o644); err != nil {
		return fmt.Errorf("cannot write the CA certificate to the admin credentials directory: %w", err)
	}
	return ca.Issue(dir, control.Certificate{Name: control.FirstAdministrator}, []string{control.FirstAdministrator}, p.Now)
}

// writeConfig renders the configuration of node n to path.
func (p Plan) writeConfig(n Node, path string) error {
	settings := p.nodeSettings(n)
	if n.OwnHost && !isLoopback(n.Host) { // the directory will become /etc/quorumta on that host
		InstallDirs{State: StateDir, Run: RunDir}.setPaths(&settings)
		settings.User = p.ServiceUser
	}
	moveDataOutOfEtc(&settings, p.Dir)
	loopback := isLoopback(n.Host)
	submission := submissionPort
	if !n.OwnHost {
		submission = n.SMTP + 1000 // as for the second listener of a node that joins
	}
	usesTrusted := !loopback || len(p.Trust) > 0
	trusted := p.Trust
	if loopback && usesTrusted {
		trusted = withLoopback(trusted)
	}
	return render(path, "quorumta.yaml.tmpl", map[string]any{
		"Head": settings, "Plan": p, "Loopback": loopback, "SMTP": n.listenAddress(n.SMTP), "Submission": n.listenAddress(submission),
		"Lookups": p.lookups(p.Mailboxes), "Trusted": trusted, "Repairs": usesTrusted, "Channels": p.alertChannels(),
	})
}

// withLoopback returns networks with the loopback networks added. A listener repairs the mail of one named network,
// so nets.trusted must contain all clients that may relay.
func withLoopback(networks []netip.Prefix) []netip.Prefix {
	all := slices.Clone(networks)
	for _, text := range []string{"127.0.0.0/8", "::1/128"} {
		if prefix := netip.MustParsePrefix(text); !slices.Contains(all, prefix) {
			all = append(all, prefix)
		}
	}
	return all
}

// submissionPort is the port for authenticated clients (RFC 6409).
const submissionPort = 587

// lookups returns the entries of the lookups section. mailboxes says whether the node delivers to local accounts.
func (p Plan) lookups(mailboxes bool) (entries []string) {
	if mailboxes && p.Postmaster == "" {
		entries = append(entries, "{name: accounts, file: /etc/passwd}")
	}
	if p.Submission {
		entries = append(entries, "{name: passwords, file: "+passwordsFile+"}")
	}
	return entries
}

// nodeSettings returns the template data that is specific to node n.
func (p Plan) nodeSettings(n Node) nodeSettings {
	settings := nodeSettings{
		Name: n.Name, Hostname: p.hostname(n), Listen: net.JoinHostPort(n.bindHost(), strconv.Itoa(n.Cluster)), Zone: n.Zone,
		Admin: net.JoinHostPort(n.bindHost(), strconv.Itoa(n.Admin)), Metrics: n.Metrics,
	}
	for _, m := range p.Nodes {
		settings.Members = append(settings.Members, templateMember{m.Name, m.Address()})
	}
	if p.Signed {
		settings.TLS = []string{defaultChallenges}
	}
	if len(p.Nodes) > 1 || !isLoopback(n.Host) { // otherwise no other machine can join, and the node stores no versions
		settings.ManagedBy = managedByPush
	}
	settings.SharesSections = n.OwnHost && !isLoopback(n.Host)
	if p.Web {
		settings.Web = n.webSection()
	}
	if p.replicas() != defaultReplicas {
		settings.Replicas = p.replicas()
	}
	return settings
}

// defaultReplicas is the replica count of a configuration that sets none.
const defaultReplicas = 3

// replicas returns the replica count for the plan: 5 with at least five nodes, which survives two failures,
// and 3 otherwise.
func (p Plan) replicas() int {
	if len(p.Nodes) < 5 {
		return defaultReplicas
	}
	return 5
}

// ToleratedFailures returns how many arbitrary node failures the cluster tolerates.
func (p Plan) ToleratedFailures() int { return (min(len(p.Nodes), p.replicas()) - 1) / 2 }

// Hostnames returns the host names of all nodes.
func (p Plan) Hostnames() (all []string) {
	for _, n := range p.Nodes {
		all = append(all, p.hostname(n))
	}
	return all
}

// nodeSettings is the template data for the node-specific start of a configuration.
type nodeSettings struct {
	Name, Hostname string
	Listen         string // host:port of the cluster port
	Zone           string // optional
	Acknowledge    string // "" for the default
	ManagedBy      string // "" if not chosen
	Heartbeat      string // "" for the default
	LogKeep        string // "" for the default
	Members        []templateMember
	Admin          string   // host:port
	Metrics        int      // port on loopback
	Web            string   // the web section, or ""
	SharesSections bool     // all nodes can listen on the same addresses
	Replicas       int      // 0 for the default
	TLS            []string // the entries of the section tls that follow the certificate

	// These fields describe a node's role in the cluster.
	Guest   bool // the node lacks the CA key
	Witness bool

	User string // "" for the user who starts the node

	// These fields hold locations outside the configuration directory.
	Data          string // "" for a directory next to the file
	Socket, Queue string // "" for a socket next to the file, and for none
}

type templateMember struct{ Name, Address string }

// render creates a file from the named template. It fails if the file exists.
func render(path, name string, data any) error {
	tmpl, err := template.ParseFS(templates, "*.tmpl")
	if err != nil {
		return err
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
	if err != nil {
		return err
	}
	return errors.Join(tmpl.ExecuteTemplate(f, name, data), f.Close())
}

// listenAddress returns the address of one of the node's SMTP ports: on all interfaces, unless the cluster runs on
// loopback.
func (n Node) listenAddress(port int) string {
	if isLoopback(n.Host) {
		return net.JoinHostPort(n.Host, strconv.Itoa(port))
	}
	return ":" + strconv.Itoa(port)
}

// bindHost returns the host to which the cluster and admin ports are bound. For a host name it is "", which means all
// addresses, because Debian and Ubuntu resolve a machine's own name to 127.0.1.1.
func (n Node) bindHost() string {
	if _, err := netip.ParseAddr(n.Host); err == nil || isLoopback(n.Host) {
		return n.Host
	}
	return ""
}

// webSection returns the settings of the node's web UI. On loopback it uses plain HTTP, which spares the browser an
// untrusted certificate.
func (n Node) webSection() string {
	port := 8443
	if !n.OwnHost {
		port = n.Cluster + 400
	}
	if isLoopback(n.Host) {
		return fmt.Sprintf("{listen: %q, tls: off}", n.listenAddress(port))
	}
	return fmt.Sprintf("{listen: %q}", n.listenAddress(port))
}

// hostname returns the fully qualified name of node n.
func (p Plan) hostname(n Node) string { return n.Name + "." + p.Domain }

// Address returns the host:port of the node's cluster port.
func (n Node) Address() string { return net.JoinHostPort(n.Host, strconv.Itoa(n.Cluster)) }

// isLoopback reports whether host is localhost or a loopback address.
func isLoopback(host string) bool {
	a, err := netip.ParseAddr(host)
	return host == "localhost" || (err == nil && a.IsLoopback())
}
