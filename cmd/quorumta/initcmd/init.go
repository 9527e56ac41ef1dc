// Package initcmd implements the "quorumta init" command, which generates configuration and certificates.
//
// It can set up a new cluster, a node that joins a running cluster, or the local node of a machine on which
// the Debian or RPM package is installed.
package initcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"quorumta/cmd/quorumta/cli"
	"quorumta/cmd/quorumta/floatingcmd"
	"quorumta/config"
	"quorumta/config/value"
	"quorumta/mail"
	"quorumta/node/setup"
)

// Command implements "quorumta init".
type Command struct {
	Dir                   string   `help:"Output directory. Each node gets its own subdirectory. By default, the command sets up the local node in /etc/quorumta; the quorumta package must be installed for this."`
	Nodes                 int      `help:"Number of nodes to set up, all on one host. To put each node on its own host, use --node instead." default:"3"`
	Host                  string   `help:"Address of this host. Default: 127.0.0.1. With --join, the default is the local address used to reach the cluster."`
	Port                  int      `help:"Port for traffic between nodes. When the nodes share one host, node N uses PORT+N for this traffic, PORT+100+N for SMTP, PORT+200+N for administration, PORT+300+N for metrics, PORT+400+N for the web UI and PORT+1100+N for submission." default:"7900" placeholder:"PORT"`
	Node                  []string `help:"Name and address of a node. The address is an IP address or a fully qualified host name. Repeat the flag for each node." placeholder:"NAME=ADDRESS"`
	Zone                  []string `help:"Availability zone of all nodes (ZONE) or of one node (NAME=ZONE). Replicas are spread across zones. Can be repeated." placeholder:"ZONE"`
	Smarthost             string   `help:"Relay all outbound mail through this smarthost, like Postfix's relayhost. Default: deliver to MX hosts." placeholder:"HOST:PORT"`
	SmarthostUser         string   `help:"With --smarthost: user name for SMTP AUTH. The credentials are sent only to the smarthost, and only after its certificate has been verified." placeholder:"USER"`
	SmarthostPasswordFile string   `help:"With --smarthost-user: file that contains the password. It is copied to each node's directory. Default: prompt for the password, or read a line from standard input." placeholder:"FILE"`
	Submission            bool     `help:"Accept mail from authenticated users on port 587, over TLS. Add the users with \"quorumta user add\"."`
	DKIM                  []string `help:"Create a DKIM key for this domain, sign its mail, and print the DNS record to publish. Can be repeated." name:"dkim" placeholder:"DOMAIN"`
	Web                   bool     `help:"Enable the web UI on port 8443. Log in with the link that \"quorumta web\" prints."`
	Trust                 []string `help:"Allow this network or IP address to relay, and repair its mail, like Postfix's mynetworks. Can be repeated." placeholder:"CIDR"`
	OpenRelay             bool     `help:"Declare that any client that can reach the SMTP port may relay, as with --trust 0.0.0.0/0. Use it only if a firewall keeps all others out."`
	FallbackQueue         bool     `help:"Accept mail from the --trust networks even without a quorum, for devices that never retry. Such mail depends on one disk until it is delivered or quorum returns. A stalled or cut-off node uses that queue even while its peers have a quorum."`
	FloatingAddress       string   `help:"Set up keepalived, which keeps this unused IPv4 address of the nodes' subnet on a node that accepts mail. Give the same address on every node." placeholder:"IP"`
	RouterID              *int     `help:"With --floating-address: VRRP router ID, from 1 to 255. It must be the same on all nodes, and unique in the subnet. Default: that of the cluster, or one derived from the address." name:"router-id" placeholder:"ID"`
	Domain                string   `help:"Domain to append to each node's name to form its host name." default:"localdomain"`
	Postmaster            string   `help:"Send alerts and mail for local accounts, such as cron output for root, to this address. Default: no alerts are mailed, and a standalone node installed from the package delivers local mail to /var/mail, unless you use both --dir and --smarthost." placeholder:"ADDRESS"`
	AlertWebhook          string   `help:"Also send alerts to a webhook, which works while mail cannot leave. The format is slack, teams or json. The URL is a secret, so the command prompts for it." placeholder:"FORMAT"`
	AlertWebhookFile      string   `help:"With --alert-webhook: file that contains the URL. It is copied to each node's directory. Default: prompt for the URL, or read a line from standard input, after any smarthost password." placeholder:"FILE"`
	Signed                bool     `help:"Obtain the SMTP server's TLS certificate from Let's Encrypt, and accept their terms of service. Port 80 must be reachable at each node's host name. With --join: add this node's host name to that certificate." name:"letsencrypt"`
	TLSCert               string   `help:"Copy this certificate chain to mx.pem, for the SMTP server. To renew it, replace the copy. Default: a self-signed certificate." name:"tls-cert" placeholder:"FILE"`
	TLSKey                string   `help:"With --tls-cert: private key of the certificate. It is copied to mx.key." name:"tls-key" placeholder:"FILE"`
	TLSName               []string `help:"Add this host name or IP address, such as that of a load balancer, to the self-signed certificate. Can be repeated." name:"tls-name" placeholder:"NAME"`
	Force                 bool     `help:"Allow a defect such as a mistyped --trust network, a --host or port that this machine cannot listen on yet, a --floating-address at which another host responds, and an even number of nodes. An odd number is recommended: a cluster of four nodes survives only one node failure, the same as a cluster of three."`
	JoinFlags
	RestoreFlags
	cli.EnsureFlag
	JSON bool `help:"Print the output as JSON." name:"json"`

	// Check reports whether "quorumta check" accepts a file, and writes its findings to w. If it is nil, only the flags
	// are validated.
	Check func(ctx context.Context, path string, noSecrets, allowDefects bool, w io.Writer) bool `kong:"-"`

	keepalived *floatingcmd.Setup // nil without --floating-address
}

// JoinFlags holds the flags of "init" for a node that joins a running cluster.
type JoinFlags struct {
	Join               string `help:"Set up a new node and add it to a running cluster. Give the address and cluster port of any existing member, such as 10.0.0.1:7900." placeholder:"HOST:PORT"`
	Token              string `help:"With --join: the join token printed by \"quorumta cluster token\". Default: prompt for it, or read a line from standard input, which hides it from other users." placeholder:"TOKEN"`
	Name               string `help:"With --join or --restore: name of the new node. Default: a name chosen by the cluster."`
	Witness            bool   `help:"With --join: join as a witness, which counts toward quorum but holds no queue and never delivers mail. Its disk still stores recent log entries, including message content."`
	WithoutCAKey       bool   `help:"With --join: do not copy the key of the cluster's CA to this node, which then cannot admit other nodes." name:"without-ca-key"`
	IgnoreMissingFiles bool   `help:"With --join or --restore: continue even if this machine lacks keys, tables or other files that the configuration needs."`
}

// Run generates the files for a new cluster or node, and prints the next steps.
func (c *Command) Run(ctx context.Context, s cli.Streams) error {
	c.Domain = cmp.Or(c.Domain, "localdomain") // a script may pass an empty variable
	switch err := cmp.Or(c.checkCombinations(), c.checkNames(), c.checkFloatingFlags()); {
	case err != nil:
		return err
	case c.Dir == "":
		return c.setUpLocalNode(ctx, s)
	case c.Restore != "":
		return c.restore(ctx, s)
	case c.Join != "" || c.Token != "":
		return c.join(ctx, s)
	}
	nodes, err := c.planNodes()
	if err != nil {
		return err
	}
	if len(nodes)%2 == 0 && !c.Force {
		return cli.UsageError{
			Text: fmt.Sprintf("%d nodes tolerate no more failures than %d; choose an odd number of nodes, or use --force", len(nodes), len(nodes)-1),
		}
	}
	if err := placeInZones(nodes, c.Zone); err != nil {
		return err
	}
	p, err := c.buildPlan(ctx, s)
	if err != nil {
		return err
	}
	p.Nodes = nodes
	if isPackageInstalled() {
		p.ServiceUser = serviceAccount
	}
	p.Certificate, err = c.mailCertificate(s.Err, p.Hostnames()...)
	if err != nil {
		return err
	}
	if len(nodes) == 1 && c.Smarthost == "" && c.Postmaster == "" && isPackageInstalled() { // otherwise mail from cron could not be delivered
		p.Mailboxes = true
		p.Aliases = systemAliasesPath()
	}
	if err := c.checkPublicHostnames(p.Hostnames()); err != nil {
		return err
	}
	err = c.createCluster(ctx, s.Err, p)
	written := err == nil
	if c.Ensure && errors.Is(err, setup.ErrExists) {
		err = p.Verify()
	}
	if err != nil {
		return err
	}
	return c.printCluster(s, p, written)
}

// checkCombinations returns an error if the flags contradict each other.
func (c *Command) checkCombinations() error {
	text := ""
	switch {
	case c.Restore == "" && c.EncryptionKeyFile != "":
		text = "--encryption-key-file requires --restore"
	case c.Restore != "" && (c.Join+c.Token+c.Smarthost+c.Postmaster+c.AlertWebhook != "" || len(c.Node)+len(c.DKIM)+len(c.Trust) > 0 || c.Submission || c.Web):
		text = "--restore sets up one node with the settings in the backup, so it cannot be combined with --join, --node or flags that configure mail"
	case c.FallbackQueue && (len(c.Trust) == 0 || c.Join != ""):
		text = "--fallback-queue requires --trust, and cannot be combined with --join, because a joining node copies the cluster's listeners"
	case c.OpenRelay && (len(c.Trust) == 0 || c.Join != ""):
		text = "--open-relay requires --trust, such as --trust 0.0.0.0/0, and cannot be combined with --join, because a joining node copies the cluster's listeners"
	case c.AlertWebhook+c.AlertWebhookFile != "" && !slices.Contains([]string{"slack", "teams", "json"}, c.AlertWebhook):
		text = "use --alert-webhook slack, teams or json; the URL is a secret, so enter it at the prompt or use --alert-webhook-file"
	case c.AlertWebhook != "" && c.Join != "":
		text = "--alert-webhook cannot be combined with --join, because a joining node copies the cluster's alert channels"
	case c.WithoutCAKey && c.Join == "":
		text = "--without-ca-key requires --join"
	case c.Witness && c.Join == "" && c.Token == "":
		text = "--witness is for a node that joins a running cluster; add --join HOST:PORT"
	case c.Postmaster != "" && !isPlainAddress(c.Postmaster):
		text = fmt.Sprintf("--postmaster %s: not a valid email address; use a form such as ops@corp.example", c.Postmaster)
	case c.SmarthostUser+c.SmarthostPasswordFile != "" && (c.Smarthost == "" || c.SmarthostUser == "" || c.Join != ""):
		text = "--smarthost-user requires --smarthost, --smarthost-password-file requires both, and they cannot be combined with --join"
	case c.Dir != "" && c.Postmaster != "" && c.Join != "":
		text = "--postmaster cannot be combined with --join, because a joining node uses the cluster's existing routers"
	case c.Join != "" && (c.Submission || c.Web || len(c.DKIM) > 0):
		text = "--submission, --dkim and --web cannot be combined with --join, because a joining node copies the cluster's listeners and keys"
	case (c.TLSCert == "") != (c.TLSKey == ""):
		text = "--tls-cert and --tls-key must be used together"
	case len(c.TLSName) > 0 && (c.TLSCert != "" || c.Signed):
		text = "--tls-name applies to the self-signed certificate, so it cannot be combined with --tls-cert or --letsencrypt"
	case c.TLSCert != "" && c.Signed:
		text = "--tls-cert and --letsencrypt both supply the SMTP server's certificate; use one of them"
	default:
		return nil
	}
	return cli.UsageError{Text: text}
}

// checkNames returns an error for a --host, --domain or --name that the generated files would misread.
func (c *Command) checkNames() error {
	_, parseErr := netip.ParseAddr(c.Host)
	switch {
	case c.Host != "" && parseErr != nil && !isDNSName(c.Host):
		return cli.UsageError{Text: fmt.Sprintf("--host %s: use an IP address or host name without a port or prefix length, such as 10.0.0.1; --port sets the port", c.Host)}
	case !isDNSName(c.Domain):
		return cli.UsageError{Text: fmt.Sprintf("--domain %q: use a domain such as corp.example", c.Domain)}
	case c.Name != "" && c.Join+c.Restore != "": // otherwise the name is unused
		return checkNodeName("--name", c.Name)
	}
	return nil
}

// isDNSName reports whether text can be looked up as a name, and is not a mistyped IP address. Unlike mail, resolvers
// allow underscores.
func isDNSName(text string) bool {
	name := strings.ReplaceAll(strings.TrimSuffix(text, "."), "_", "-")
	return value.IsHostName(name) && strings.Trim(name, "0123456789.") != ""
}

// checkNodeName returns an error if the name that a flag gives to a node is invalid.
func checkNodeName(flag, name string) error {
	switch {
	case !config.IsNodeName(name):
		return cli.UsageError{Text: fmt.Sprintf("%s %q: the name may contain only letters, digits, - and _", flag, name)}
	case slices.Contains([]string{"admin", "ca", "mx"}, name):
		return cli.UsageError{Text: fmt.Sprintf("%s %s: another certificate is stored in %[2]s.pem; use a name such as mx1", flag, name)}
	}
	return nil
}

// isPlainAddress reports whether text is an email address with a domain that has no special meaning in YAML
// or in an alias.
func isPlainAddress(text string) bool {
	a, err := mail.ParseAddress(text)
	return err == nil && a.Domain != "" && !strings.ContainsAny(text, `'"\`) && !strings.ContainsAny(text[:1], "#&*!|/")
}

// describeFaultTolerance returns a line that says how many of the nodes can be down without stopping mail.
func describeFaultTolerance(nodes, tolerated int) string {
	switch {
	case nodes == 1:
		return "1 node: no mail is accepted or delivered while it is down"
	case tolerated == 0:
		return fmt.Sprintf("%d nodes: mail stops if any one of them is down", nodes)
	case tolerated == 1:
		return fmt.Sprintf("%d nodes: mail keeps flowing if any one of them is down", nodes)
	}
	return fmt.Sprintf("%d nodes: mail keeps flowing if any %d of them are down", nodes, tolerated)
}

// checkPublicHostnames returns an error if --letsencrypt is set and a host name ends in .local or
// .localdomain, which no public CA can validate.
func (c *Command) checkPublicHostnames(names []string) error {
	for _, name := range names {
		if c.Signed && (strings.HasSuffix(name, ".localdomain") || strings.HasSuffix(name, ".local")) {
			return cli.UsageError{Text: fmt.Sprintf("--letsencrypt cannot be used because %s is not a public host name; set your domain with --domain", name)}
		}
	}
	return nil
}

// planNodes returns the nodes of the new cluster, from --node or else from --nodes, --host and --port.
func (c *Command) planNodes() ([]setup.Node, error) {
	if len(c.Node) == 0 {
		if c.Nodes < 1 || c.Nodes > 99 {
			return nil, cli.UsageError{Text: "--nodes must be between 1 and 99"}
		}
		// Node i uses the ports up to PORT+300+i (metrics), and PORT+1100+i for submission.
		if c.Port < 1 || c.Port+300+c.Nodes > 65535 {
			return nil, cli.UsageError{Text: "--port is out of range: it must be at least 1, and PORT + 300 + the number of nodes must not exceed 65535"}
		}
		if (c.Submission || c.Web) && c.Port+1100+c.Nodes > 65535 {
			return nil, cli.UsageError{Text: "--port is out of range: with --submission or --web, PORT + 1100 + the number of nodes must not exceed 65535"}
		}
		return setup.PlanNodesOnOneHost(c.Nodes, cmp.Or(c.Host, "127.0.0.1"), c.Port), nil
	}
	if c.Port < 1 {
		return nil, cli.UsageError{Text: "--port must be at least 1"}
	}
	hosts := map[string]string{}
	var names []string
	for _, n := range c.Node {
		name, host, ok := strings.Cut(n, "=")
		if !ok || name == "" || strings.ContainsAny(name, "/. ") {
			return nil, cli.UsageError{Text: fmt.Sprintf("--node %s: expected NAME=ADDRESS, where NAME contains no dots, slashes or spaces", n)}
		}
		if err := checkNodeName("--node", name); err != nil {
			return nil, err
		}
		if _, err := netip.ParseAddr(host); err != nil && !hostNamePattern.MatchString(host) {
			return nil, cli.UsageError{Text: fmt.Sprintf("--node %s: %q is not an IP address or a fully qualified host name", n, host)}
		}
		if slices.ContainsFunc(names, func(other string) bool { return other == name || strings.EqualFold(hosts[other], host) }) {
			return nil, cli.UsageError{Text: fmt.Sprintf("--node %s: this name or address is already used by another --node", n)}
		}
		hosts[name] = host
		names = append(names, name)
	}
	return setup.PlanNodesOnHosts(hosts, names, c.Port), nil
}

// hostNamePattern matches a fully qualified host name, such as n1.corp.example.
var hostNamePattern = regexp.MustCompile(`^([A-Za-z0-9][A-Za-z0-9-]*\.)+[A-Za-z][A-Za-z0-9-]*$`)
