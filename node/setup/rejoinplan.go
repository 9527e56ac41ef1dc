package setup

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"quorumta/admin/api"
	"quorumta/cluster/control"
	"quorumta/cluster/identity"
	"quorumta/cluster/wire"
	"quorumta/config"
	"quorumta/internal/textfile"
	"quorumta/node/pki"
)

// checkTimeout limits one member's answer to a check. Some of the known members are usually gone.
const checkTimeout = 4 * time.Second

// ErrNoResponse is wrapped by RejoinOptions.Plan if it reaches no member.
var ErrNoResponse = errors.New("no other member responds; start the other nodes, or name a running one with --join HOST:PORT. " +
	"If they are permanently lost, run quorumta recover on one survivor first")

// RejoinOptions describes a node that gives up its data, and joins the cluster again with its own settings.
type RejoinOptions struct {
	File *config.File
	// Through is the host:port of a member. If it is "", all members that the node knows are asked.
	Through string
	// Replaced is the ID of the cluster from which the node itself was recovered, or "". The node never rejoins it.
	Replaced string
	// Token is nil if the node relies on its certificate.
	Token *api.JoinToken
	// Version and FormatVersion are the binary's version and format version.
	Version       string
	FormatVersion int
	// RequireFiles makes Plan fail if this machine lacks files that the cluster's configuration needs.
	RequireFiles bool
}

// RejoinPlan is the answer of a cluster that knows the node (PROTOCOL 77).
type RejoinPlan struct {
	// Cluster is the cluster's ID.
	Cluster string
	// Relay names the member that DialRelay calls. It is "" if no full node has answered.
	Relay string
	// Obstacle is why the node must not rejoin at the moment, or nil.
	Obstacle error
	// Restricted means that the node will be a witness without access to mail.
	Restricted bool

	file   *config.File
	client joinClient
	// replaced is RejoinOptions.Replaced.
	replaced string
	// members maps the members that would admit the node to their addresses.
	members map[string]string
	// keyring is set if the node uses cluster-issued credentials that exist only in its data directory.
	keyring *pki.Keyring
}

// memberAnswer is the result of a check on one member.
type memberAnswer struct {
	name, address string
	resp          *joinResponse
	err           error
}

// Plan asks the other members whether the node can rejoin. It changes nothing, and fails if none accepts the node's
// certificate or token.
func (o RejoinOptions) Plan(ctx context.Context) (*RejoinPlan, error) {
	p := &RejoinPlan{file: o.File, replaced: o.Replaced}
	if err := p.loadCredentials(o); err != nil {
		return nil, err
	}
	members := o.knownMembers()
	if len(members) == 0 {
		return nil, errors.New("this node knows no other member; name one with --join HOST:PORT. If it was the only node, run quorumta recover, or restore a backup")
	}
	withCertificate := p.client
	if o.Token != nil {
		p.client.Certificate = nil
		p.client.CA = o.Token.CA
		p.client.Secret = o.Token.Secret[:]
		p.client.WantsCAKey = o.File.Cluster.TLS.CAKey != ""
	}
	answers, err := p.askMembers(ctx, members)
	if err != nil && o.Token != nil && o.Token.CA == withCertificate.CA { // an interrupted run may have used the token
		p.client = withCertificate
		answers, _ = p.askMembers(ctx, members) // the error about the token is more useful
	}
	if len(answers) == 0 {
		return nil, err
	}
	p.choose(answers)
	if o.RequireFiles {
		return p, checkClusterFiles(o.File, answers[0].resp.Files)
	}
	return p, nil
}

// loadCredentials sets up p.client with the certificate and CA that the node would start with.
func (p *RejoinPlan) loadCredentials(o RejoinOptions) error {
	own := p.file.Cluster.TLS
	ring, _ := pki.OpenKeyring(p.file.DataDir, own.CA, own.CAKey) // on a damaged disk, the configured files may be enough
	configured, err := textfile.LoadKeyPair(own.Cert, own.Key)
	if err != nil && ring != nil && ring.FinishInstall(own.Cert, own.Key) {
		configured, err = textfile.LoadKeyPair(own.Cert, own.Key)
	}
	if err != nil {
		return fmt.Errorf("cannot read the node's certificate: %w", err)
	}
	pair := &configured
	if ring != nil {
		pair = ring.EffectiveCertificate(&configured)
	}
	p.client, err = newRejoinClient(p.file, pair, o.Version, o.FormatVersion)
	if err != nil || pair == &configured {
		return err
	}
	p.keyring = ring
	if ca := ring.IssuedCA(); ca != nil {
		p.client.CA = sha256.Sum256(ca)
	}
	return nil
}

// knownMembers returns the addresses of the other members to ask, by name. A member whose addresses in the configuration
// and in the old data differ is asked at both.
func (o RejoinOptions) knownMembers() map[string]string {
	if o.Through != "" {
		return map[string]string{o.Through: o.Through}
	}
	f := o.File
	members := maps.Clone(f.Cluster.Members)
	dirs, _ := OldDataDirs(f) // the import reports the error
	for _, dir := range append(dirs[max(0, len(dirs)-1):], f.DataDir) {
		text, _ := identity.ReadMap(dir) // it may be lost or damaged
		m, _ := control.DecodeMap(text)
		for _, x := range m.Members {
			switch address := members[x.Name]; {
			case address == "":
				members[x.Name] = x.Address
			case address != x.Address && x.Name != f.Node:
				members[x.Name+" at "+x.Address] = x.Address
			}
		}
	}
	maps.DeleteFunc(members, func(_, address string) bool { return address == f.Cluster.Members[f.Node] })
	return members
}

// askMembers sends a check to all members at once. It returns the answers of those that accept the node's credentials and whose
// cluster has not been replaced by a recovery, or an error if there are none.
func (p *RejoinPlan) askMembers(ctx context.Context, members map[string]string) (accepted []memberAnswer, err error) {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	answers := make([]memberAnswer, len(members))
	var calls sync.WaitGroup
	for i, name := range slices.Sorted(maps.Keys(members)) {
		calls.Go(func() {
			resp, err := p.client.send(ctx, members[name], joinRequest{Preflight: true, Check: true})
			answers[i] = memberAnswer{name, members[name], resp, err}
		})
	}
	calls.Wait()
	replaced := []string{p.replaced}
	for _, a := range answers {
		if a.err == nil && a.resp.Verdict != nil {
			replaced = append(replaced, a.resp.Verdict.Replaces)
		}
	}
	summary := ErrNoResponse
	var errs []error
	for _, a := range answers {
		if a.err == nil && a.resp.Verdict == nil {
			a.err = &wire.JoinError{Text: "its version of quorumta is too old to run in a cluster with this one; upgrade it first"}
		}
		if a.err == nil && slices.Contains(replaced, a.resp.Cluster) {
			a.err = &wire.JoinError{Text: "a recovery has replaced its cluster; run quorumta cluster rejoin on that node, and never on the recovered one"}
		}
		if a.err == nil {
			accepted = append(accepted, a)
			continue
		}
		if _, rejected := errors.AsType[*wire.JoinError](a.err); rejected || errors.Is(a.err, wire.ErrCAMismatch) {
			summary = errors.New("no member admits this node")
		}
		errs = append(errs, fmt.Errorf("  %s: %w", a.name, a.err))
	}
	if len(accepted) == 0 {
		return nil, fmt.Errorf("%w:\n%w", summary, errors.Join(errs...))
	}
	return accepted, nil
}

// choose selects the members through which the node joins.
func (p *RejoinPlan) choose(answers []memberAnswer) {
	p.members = map[string]string{}
	first := answers[max(0, slices.IndexFunc(answers, func(a memberAnswer) bool { return a.resp.Verdict.Obstacle == "" }))]
	p.Cluster = first.resp.Cluster
	p.Restricted = first.resp.Verdict.Restricted
	if obstacle := first.resp.Verdict.Obstacle; obstacle != "" {
		p.Obstacle = fmt.Errorf("%s reports: %s", first.name, obstacle)
	}
	for _, a := range answers {
		if a.resp.Cluster == p.Cluster && a.resp.Verdict.Obstacle == "" {
			p.members[a.name] = a.address
			p.Relay = cmp.Or(p.Relay, a.resp.Verdict.Relay)
		}
	}
}
