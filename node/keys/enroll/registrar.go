package enroll

import (
	"context"
	"crypto"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"quorumta/cluster/control"
	"quorumta/internal/admin/token"
	"quorumta/internal/config"
	"quorumta/node/keys/authority"
	"quorumta/node/keys/keyring"
)

// Roster is the cluster's membership. It must be safe for concurrent use.
type Roster interface {
	// ClusterID returns the cluster's ID.
	ClusterID() string
	// Members maps the members' names to their addresses.
	Members() map[string]string
	// Redeem atomically and durably consumes a token and admits the member.
	Redeem(ctx context.Context, secret []byte, m Member) error
	// Join admits an authenticated member. It fails if the name's current incarnation is alive.
	Join(ctx context.Context, m Member) error
}

// Registrar handles join requests on one member.
type Registrar struct {
	Roster Roster
	// Signer returns the cluster CA, or keyring.ErrNoKey if this member cannot sign.
	Signer func() (*authority.Authority, error)
	// Signers returns the responsive members that hold the CA key. It may be nil.
	Signers func(context.Context) []string
	// Roots returns the trusted CAs.
	Roots func() *x509.CertPool
	// Admits reports whether a certificate belongs to the current member of that name.
	Admits func(control.Certificate) bool
	// Pattern returns the configuration template for new nodes.
	Pattern func() (*Pattern, error)
	// Restrict removes from the template what a witness must not get. It may be nil.
	Restrict func(*Pattern) error
	// HasToken reports whether a token is valid, without consuming it. Files returns the names of the local files
	// that a node needs; a new one also copies node-specific settings. Both may be nil.
	HasToken func(ctx context.Context, secret []byte) bool
	Files    func(isNew, witness bool) []string
	// Prepare, if set, is called for a new node with a valid token, before Files and Pattern. Its work must continue
	// after the context has ended.
	Prepare func(context.Context) error
	// SingleCopy, if set, returns Answer.SingleCopy for a node that has been admitted.
	SingleCopy func(Member) bool
	// FloatingAddresses, if set, returns Answer.FloatingAddresses.
	FloatingAddresses func() map[string]int
	// ClientCAs, if set, returns Answer.ClientCAs. It requires HasToken.
	ClientCAs func() []byte
	// Joined, if set, is told of each node that is admitted, and of the credential that it has presented.
	Joined func(m Member, credential string)
	Log    *slog.Logger
	// Now is the clock for certificates.
	Now func() time.Time
}

// joinError is an error that may be shown to the joining node. It says what to do and reveals no internal
// details.
type joinError struct{ text string }

// Error implements error.
func (e joinError) Error() string { return e.text }

// refuse returns a refusal with a formatted message.
func refuse(format string, args ...any) error { return joinError{fmt.Sprintf(format, args...)} }

// NoKey starts the refusal of a member that cannot sign. Other versions match this text, so it must not
// change.
const NoKey = "this member has no cluster.tls.ca_key to sign with"

// sharedLimit is the size limit of the shared configuration in an Answer, in bytes. The cluster port carries
// at most 64 KiB.
const sharedLimit = 40 << 10

// prepareWait is how much of the five seconds of a join request Registrar.Prepare may take.
const prepareWait = time.Second

// Handle handles one join request. An error is safe to send to the joining node.
func (reg *Registrar) Handle(ctx context.Context, body []byte) ([]byte, error) {
	resp, err := reg.processRequest(ctx, body)
	if err == nil {
		return json.Marshal(resp)
	}
	var known joinError
	if errors.As(err, &known) {
		return nil, known
	}
	reg.Log.Error("failed to admit a node", "error", err)
	return nil, errors.New("this member cannot admit a node at the moment (see its log); try again, or join through another member")
}

// processRequest authenticates a join request, admits the node and returns the answer.
func (reg *Registrar) processRequest(ctx context.Context, body []byte) (*Answer, error) {
	var r Request
	if err := json.Unmarshal(body, &r); err != nil || r.Version != requestVersion {
		return nil, refuse("cannot parse the join request: use the same version of quorumta on both nodes")
	}
	key, err := r.verifyProof()
	if err != nil {
		return nil, joinError{err.Error()}
	}
	if err := reg.validateApplicant(&r, key); err != nil {
		return nil, err
	}
	if reg.asksForClientCAs(ctx, r) {
		return reg.clientCAPart(*r.ClientCAOffset), nil
	}
	if len(r.Certificate) == 0 && reg.Prepare != nil && reg.HasToken(ctx, r.Secret) {
		waiting, cancel := context.WithTimeout(ctx, prepareWait)
		defer cancel()
		if err := reg.Prepare(waiting); err != nil {
			switch {
			case waiting.Err() != nil && r.Polls:
				return &Answer{Pending: true}, nil
			case waiting.Err() != nil:
				return nil, refuse("this member is still storing its configuration; try again; the token is still valid")
			default:
				return nil, refuse("%v; the token is still valid", err)
			}
		}
	}
	if isNew := len(r.Certificate) == 0; r.Preflight && reg.Files != nil && (!isNew || reg.HasToken(ctx, r.Secret)) {
		resp := preflightAnswer(r.Member.Name, reg.Files(isNew, r.Member.Witness))
		if isNew {
			resp.Members = maps.Clone(reg.Roster.Members())
			delete(resp.Members, r.Member.Name) // the node that the applicant replaces
		}
		return resp, nil
	}
	resp := &Answer{Cluster: reg.Roster.ClusterID(), Name: r.Member.Name, Witness: r.Member.Witness}
	if len(r.Certificate) > 0 && !r.Renew {
		err = asJoinError(reg.Roster.Join(ctx, r.Member))
	} else {
		err = reg.signAndAdmit(ctx, r, key, resp)
	}
	if err != nil {
		return nil, err
	}
	if reg.Joined != nil {
		credential := "join token"
		if len(r.Certificate) > 0 {
			credential = "certificate " + r.Member.Name
		}
		reg.Joined(r.Member, credential)
	}
	resp.SingleCopy = reg.SingleCopy != nil && reg.SingleCopy(r.Member)
	if reg.FloatingAddresses != nil && !r.Member.Witness {
		resp.FloatingAddresses = reg.FloatingAddresses()
	}
	resp.Members = maps.Clone(reg.Roster.Members())
	resp.Members[r.Member.Name] = r.Member.Address
	reg.Log.Info("a node has joined", "member", r.Member.Name, "incarnation", r.Member.Incarnation, "address", r.Member.Address)
	return resp, nil
}

// preflightAnswer returns the answer to a preflight request, with as many of the files as fit.
func preflightAnswer(name string, files []string) *Answer {
	size := 0
	for i, file := range files {
		if size += len(file) + len(`"",`); size > sharedLimit {
			files = files[:i]
			break
		}
	}
	return &Answer{Name: name, Preflight: true, Files: files}
}

// validateApplicant checks the joining node's address, name and credentials, and assigns a name if it has
// none.
func (reg *Registrar) validateApplicant(r *Request, key crypto.PublicKey) error {
	m := &r.Member
	if host, port, err := net.SplitHostPort(m.Address); err != nil || host == "" || port == "0" {
		return refuse("invalid node address %q: expected host:port", m.Address)
	} else if ip, err := netip.ParseAddr(host); err == nil && ip.IsUnspecified() {
		return refuse("%s is a wildcard address: set --host to an address that the other nodes can reach", host)
	} else if other := reg.conflictingName(host, m.Name); other != "" {
		return refuse("%s is the name of another member: use --host with this machine's own address", other)
	}
	if len(r.Certificate) > 0 {
		return reg.verifyCertificate(r, key)
	}
	if len(r.Secret) != token.SecretSize {
		return refuse("the join request has neither a token nor a certificate")
	}
	if m.Name == "" {
		m.Name = firstFreeName(reg.Roster.Members())
	}
	if !config.IsNodeName(m.Name) || m.Name == control.FirstAdministrator {
		return refuse("invalid node name %q: use letters, digits, - and _ (%q is reserved)", m.Name, control.FirstAdministrator)
	}
	return nil
}

// conflictingName returns the member other than own, or the administrator, whose name equals host. A
// certificate for that host could impersonate it.
func (reg *Registrar) conflictingName(host, own string) string {
	host = strings.ToLower(strings.TrimRight(host, "."))
	for _, name := range append(slices.Sorted(maps.Keys(reg.Roster.Members())), control.FirstAdministrator) {
		if name != own && strings.ToLower(name) == host {
			return name
		}
	}
	return ""
}

// verifyCertificate checks that the request's certificate is trusted, matches key and belongs to the named
// member.
func (reg *Registrar) verifyCertificate(r *Request, key crypto.PublicKey) error {
	cert, err := x509.ParseCertificate(r.Certificate)
	if err != nil {
		return refuse("the certificate in the join request cannot be parsed")
	}
	_, err = cert.Verify(x509.VerifyOptions{
		Roots: reg.Roots(), CurrentTime: reg.Now(), KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	})
	if err != nil {
		return refuse("the certificate was not issued by this cluster's CA, or has expired: join with a token (quorumta cluster token)")
	}
	if own, ok := cert.PublicKey.(interface{ Equal(crypto.PublicKey) bool }); !ok || !own.Equal(key) {
		return refuse("the join request is not signed with the certificate's key")
	}
	if cert.Subject.CommonName != r.Member.Name || r.Member.Name == control.FirstAdministrator {
		return refuse("the certificate belongs to %q, not to %q: use the node's own certificate", cert.Subject.CommonName, r.Member.Name)
	}
	if _, has := reg.Roster.Members()[r.Member.Name]; !has {
		return refuse("%q is not a member: a new or removed node must join with a token (quorumta cluster token)", r.Member.Name)
	}
	subject := control.ReadCertificate(cert)
	if !reg.Admits(subject) {
		return refuse("the certificate belongs to an earlier member named %q: join with a token (quorumta cluster token)", r.Member.Name)
	}
	r.Member.Certified, r.Member.Issued = subject.Incarnation, subject.Issued
	return nil
}

// signAndAdmit issues a certificate and admits the node. Everything that can fail happens before the token is
// consumed.
func (reg *Registrar) signAndAdmit(ctx context.Context, r Request, key crypto.PublicKey, resp *Answer) error {
	ca, err := reg.Signer()
	if errors.Is(err, keyring.ErrNoKey) {
		return reg.redirect(ctx)
	}
	if err != nil {
		reg.Log.Error("cannot sign the certificate of a joining node", "error", err)
		return refuse("%s, because it cannot read the key file; join through another member; the token is still valid", NoKey)
	}
	host, _, _ := net.SplitHostPort(r.Member.Address)
	subject, now := control.Certificate{Name: r.Member.Name, Incarnation: r.Member.Incarnation}, reg.Now()
	cert, err := ca.Sign(key, subject, []string{r.Member.Name, host}, now)
	if err != nil {
		return err
	}
	if len(r.Certificate) == 0 {
		r.Member.Certified, r.Member.Issued = subject.Incarnation, now.Unix()
	} // otherwise the old certificate stays valid until the new one is used, since the answer may be lost
	if resp.Pattern, err = reg.Pattern(); err != nil {
		return err
	}
	if r.Member.Witness && reg.Restrict != nil { // the cluster does not admit a witness's certificate as a full node
		if err := reg.Restrict(resp.Pattern); err != nil {
			return err
		}
	}
	if reg.ClientCAs != nil && resp.Pattern.TLS.Clients != "" {
		resp.Pattern.TLS.ClientCASum = checksum(reg.ClientCAs())
	}
	resp.Pattern.compress()
	resp.Certificate, resp.CA = string(cert), string(ca.PEM())
	if len(r.Certificate) > 0 {
		return asJoinError(reg.Roster.Join(ctx, r.Member))
	}
	if r.WantsCAKey && !r.Member.Witness {
		caKey, err := ca.KeyPEM()
		if err != nil {
			return err
		}
		resp.CAKey = string(caKey) // the answer is sent only if the token is valid
	}
	return asJoinError(reg.Roster.Redeem(ctx, r.Secret, r.Member))
}

// redirect returns the refusal of a member without the CA key, which says where to join instead.
func (reg *Registrar) redirect(ctx context.Context) error {
	if reg.Signers == nil {
		return refuse("%s: join through another member; the token is still valid", NoKey)
	}
	if names := reg.Signers(ctx); len(names) > 0 {
		return refuse("%s: use --join %s (%s); the token is still valid", NoKey, reg.Roster.Members()[names[0]], names[0])
	}
	return refuse("%s, and no other running member has one. Copy ca.key to a member, set cluster.tls.ca_key and restart it. "+
		"If the key is lost, remove the dead nodes (quorumta cluster remove NODE), create a new CA (quorumta cluster certificate rotate), "+
		"then get a new token and join through the member that created the CA", NoKey)
}

// asJoinError passes a cluster error on to the joining node, which either is authenticated or learns only that
// its token is invalid.
func asJoinError(err error) error {
	if err == nil {
		return nil
	}
	return joinError{err.Error()}
}

// firstFreeName returns the first of n1, n2, … that no member uses.
func firstFreeName(members map[string]string) string {
	for i := 1; ; i++ {
		name := "n" + strconv.Itoa(i)
		if _, exists := members[name]; !exists {
			return name
		}
	}
}
