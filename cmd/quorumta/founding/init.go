// Package founding is the command "init": it writes new clusters, nodes that join one, and the
// node of a machine on which the package is installed.
package founding

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/netip"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"quorumta/cmd/quorumta/clustering"
	"quorumta/cmd/quorumta/console"
	"quorumta/internal/admin/token"
	"quorumta/internal/mail"
	"quorumta/node/founding/setup"
	"quorumta/queue/event"
)

// Command is "init".
type Command struct {
	Dir        string   `help:"Folder to write; each node gets one below it. Without it, and where the package is installed: this machine's own node, in /etc/quorumta."`
	Nodes      int      `help:"Number of nodes on one host." default:"3"`
	Host       string   `help:"That host's address; 127.0.0.1 by default. With --join: this node's, by default the one that reaches the cluster."`
	Port       int      `help:"Base port: nodes speak on PORT+i, take mail on PORT+100+i, are steered on PORT+200+i. With --join: the node speaks on PORT." default:"7900"`
	Node       []string `help:"NAME=ADDRESS, once per node: one node per host, all on the same ports. ADDRESS may be a name with a domain." placeholder:"NAME=ADDRESS"`
	Zone       []string `help:"ZONE where the nodes are, like a building, or NAME=ZONE for one of them: replicas are spread over zones." placeholder:"ZONE"`
	Smarthost  string   `help:"HOST:PORT that takes all mail; without it, MX records decide."`
	Trust      []string `help:"CIDR network that may relay." placeholder:"CIDR"`
	Domain     string   `help:"Domain of the nodes' host names." default:"localdomain"`
	Postmaster string   `help:"ADDRESS that gets the mail of the machines' accounts, as from cron. Without it they have mailboxes in /var/mail, where the package is installed; with --dir only for one node without a smart host." placeholder:"ADDRESS"`
	Signed     bool     `help:"Have Let's Encrypt sign the certificate for clients, by port 80 of each node's host name. You accept its terms." name:"letsencrypt"`
	Force      bool     `help:"Write an even number of nodes."`
	Joining
	JSON bool `help:"With --join: print the stable form." name:"json"`
}

// Joining are the flags of "init" for a node that joins a running cluster.
type Joining struct {
	Join    string `help:"HOST:PORT between nodes of a running cluster's member: write one node that joins it." placeholder:"HOST:PORT"`
	Token   string `help:"What \"quorumta cluster token\" printed, for --join." placeholder:"TOKEN"`
	Name    string `help:"Name of the node that joins; without it, the cluster chooses."`
	Witness bool   `help:"With --join: the node votes and has no mail, so that two places bear the loss of either."`
}

// Run writes the cluster and says what to do next.
func (c *Command) Run(ctx context.Context, s console.Streams) error {
	switch {
	case c.Witness && c.Join == "" && c.Token == "":
		return console.UsageError{Text: "--witness is for a node that joins a running cluster: --join HOST:PORT --token TOKEN"}
	case c.Postmaster != "" && !plainAddress(c.Postmaster):
		return console.UsageError{Text: fmt.Sprintf("--postmaster %s: an address is expected, like ops@corp.example", c.Postmaster)}
	case c.Dir == "":
		return c.machine(ctx, s)
	case c.Postmaster != "" && c.Join != "":
		return console.UsageError{Text: "--postmaster is for a new cluster: a node that joins gets the routers of the others"}
	case c.Join != "" || c.Token != "":
		return c.join(ctx, s)
	}
	nodes, err := c.plan()
	if err != nil {
		return err
	}
	if len(nodes)%2 == 0 && !c.Force {
		return console.UsageError{Text: fmt.Sprintf("%d nodes stop when half of them are lost, as %d do: choose an odd number, or say --force", len(nodes), len(nodes)-1)}
	}
	if err := placeInZones(nodes, c.Zone); err != nil {
		return err
	}
	trusted, err := c.trusted()
	if err != nil {
		return err
	}
	p := setup.Plan{Dir: c.Dir, Nodes: nodes, Domain: c.Domain, Smarthost: c.Smarthost, Postmaster: c.Postmaster, Trust: trusted, Signed: c.Signed, Now: time.Now()}
	if len(nodes) == 1 && c.Smarthost == "" && c.Postmaster == "" && installed() { // or mail from cron has nowhere to go
		p.Mailboxes, p.Aliases = true, aliases()
	}
	if err := c.known(p.Hostnames()); err != nil {
		return err
	}
	if err := setup.Write(p); err != nil {
		return err
	}
	for _, n := range nodes {
		if _, err := fmt.Fprintf(s.Out, "quorumta serve --config %s\n", filepath.Join(c.Dir, n.Name, "quorumta.yaml")); err != nil {
			return err
		}
	}
	_, err = fmt.Fprintln(s.Err, bears(len(nodes), p.Bears()))
	return err
}

// plainAddress reports whether text is an address that can stand between quotes in a configuration.
func plainAddress(text string) bool {
	a, err := mail.ParseAddress(text)
	return err == nil && a.Domain != "" && !strings.ContainsAny(text, `'"\`)
}

// bears says what a cluster of so many nodes outlives.
func bears(nodes, lost int) string {
	switch {
	case nodes == 1:
		return "one node: while it is down no mail is taken or delivered"
	case lost == 0:
		return fmt.Sprintf("%d nodes: mail stops while one is down", nodes)
	case lost == 1:
		return fmt.Sprintf("%d nodes: mail goes on while any one of them is down", nodes)
	}
	return fmt.Sprintf("%d nodes: mail goes on while any %d of them are down", nodes, lost)
}

// known refuses to have names signed that no CA can look up.
func (c *Command) known(names []string) error {
	for _, name := range names {
		if c.Signed && (strings.HasSuffix(name, ".localdomain") || strings.HasSuffix(name, ".local")) {
			return console.UsageError{Text: fmt.Sprintf("--letsencrypt: %s is no name on the internet: say --domain", name)}
		}
	}
	return nil
}

// trusted are the networks that may relay.
func (c *Command) trusted() (all []netip.Prefix, err error) {
	for _, t := range c.Trust {
		prefix, err := netip.ParsePrefix(t)
		if err != nil {
			return nil, console.UsageError{Text: fmt.Sprintf("--trust %s: a network is written as 10.20.0.0/16", t)}
		}
		all = append(all, prefix)
	}
	return all, nil
}

// plan turns the flags into nodes.
func (c *Command) plan() ([]setup.Node, error) {
	if len(c.Node) == 0 {
		if c.Nodes < 1 || c.Nodes > 99 {
			return nil, console.UsageError{Text: "--nodes must be between 1 and 99"}
		}
		if c.Port < 1 || c.Port+300+c.Nodes > 65535 {
			return nil, console.UsageError{Text: "--port must leave room for PORT+300+NODES"}
		}
		return setup.OnOneHost(c.Nodes, cmp.Or(c.Host, "127.0.0.1"), c.Port), nil
	}
	hosts := map[string]string{}
	var names []string
	for _, n := range c.Node {
		name, host, ok := strings.Cut(n, "=")
		if !ok || name == "" || strings.ContainsAny(name, "/. ") {
			return nil, console.UsageError{Text: fmt.Sprintf("--node %s: NAME=ADDRESS is expected, NAME without dots", n)}
		}
		if _, err := netip.ParseAddr(host); err != nil && !hostName.MatchString(host) {
			return nil, console.UsageError{Text: fmt.Sprintf("--node %s: %q is not an IP address, and no name with a domain", n, host)}
		}
		if slices.Contains(names, name) {
			return nil, console.UsageError{Text: fmt.Sprintf("--node %s: the name is used twice", n)}
		}
		hosts[name] = host
		names = append(names, name)
	}
	return setup.OnHosts(hosts, names, c.Port), nil
}

// hostName is a name that others find by DNS, like n1.corp.example.
var hostName = regexp.MustCompile(`^([A-Za-z0-9][A-Za-z0-9-]*\.)+[A-Za-z][A-Za-z0-9-]*$`)

// joinBound is how long the cluster may take to admit a node.
const joinBound = 30 * time.Second

// join has a running cluster admit one node, and writes it.
func (c *Command) join(ctx context.Context, s console.Streams) error {
	if c.Join == "" || c.Token == "" {
		return console.UsageError{Text: "--join and --token go together: quorumta cluster token, on a member, prints a token"}
	}
	if _, _, err := net.SplitHostPort(c.Join); err != nil {
		return console.UsageError{Text: fmt.Sprintf("--join %s: HOST:PORT is expected, the cluster port of a member", c.Join)}
	}
	t, err := token.Parse(c.Token)
	if err != nil {
		return console.UsageError{Text: "--token: " + err.Error()}
	}
	if c.Port < 1 || c.Port > 65535 {
		return console.UsageError{Text: "--port must be between 1 and 65535"}
	}
	zone, err := onlyZone(c.Zone)
	if err != nil {
		return err
	}
	bounded, cancel := context.WithTimeout(ctx, joinBound)
	defer cancel()
	n := setup.Newcomer{
		Cluster: c.Join, Token: t, Dir: c.Dir, Name: c.Name, Host: c.Host, Port: c.Port, Zone: zone, Witness: c.Witness,
		Version: console.Version(), Level: event.Newest, Now: time.Now(),
	}
	if c.Dir == "" {
		a, err := joinHere(bounded, n)
		if err != nil {
			return err
		}
		if _, err := fmt.Fprintf(s.Out, "%s is a member of cluster %s now; it has %d members\n", a.Node, a.Cluster, len(a.Members)); err != nil {
			return err
		}
		return begin(ctx, s, a.Config)
	}
	a, err := n.Join(bounded)
	if err != nil {
		return err
	}
	return clustering.PrintAdmission(s, a, c.JSON)
}
