package setup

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

	"quorumta/admin/api"
	"quorumta/cluster/control"
	"quorumta/config"
	"quorumta/node/pki"
)

// Membership is the cluster's membership. It must be safe for concurrent use.
type Membership interface {
	// ClusterID returns the cluster's ID.
	ClusterID() string
	// Members maps the members' names to their addresses.
	Members() map[string]string
	// RedeemToken atomically and durably consumes a token and admits the member.
	RedeemToken(ctx context.Context, secret []byte, m JoiningMember) error
	// Join admits an authenticated member. It fails if the name's current incarnation is alive.
	Join(ctx context.Context, m JoiningMember) error
	// CheckJoin returns an error if Join would fail even after the name's current incarnation has stopped, or if the
	// other members have no quorum without it.
	CheckJoin(ctx context.Context, m JoiningMember) error
	// FormerCluster returns the cluster from which this member was recovered, without the members that have been removed
	// since.
	FormerCluster() FormerCluster
	// RestrictsWitnesses reports whether witnesses have no access to mail.
	RestrictsWitnesses() bool
}

// JoinServer handles join requests on one member.
type JoinServer struct {
	Membership Membership
	// Signer returns the cluster CA, or pki.ErrNoCAKey if this member cannot sign.
	Signer func() (*pki.Authority, error)
	// Signers returns the responsive members that hold the CA key. It may be nil.
	Signers func(context.Context) []string
	// Roots returns the trusted CAs.
	Roots func() *x509.CertPool
	// IsCurrentMember reports whether a certificate belongs to the current member of that name.
	IsCurrentMember func(control.Certificate) bool
	// Template returns the configuration template for new nodes.
	Template func() (*ConfigTemplate, error)
	// Restrict removes from the template what a witness must not get. It may be nil.
	Restrict func(*ConfigTemplate) error
	// HasToken reports whether a token is valid, without consuming it. Files returns the names of the local files
	// that a node needs; a new one also copies node-specific settings. Both may be nil.
	HasToken func(ctx context.Context, secret []byte) bool
	Files    func(isNew, witness bool) []string
	// Prepare, if set, is called for a new node with a valid token, before Files and Template. Its work must continue
	// after the context has ended.
	Prepare func(context.Context) error
	// SingleCopy, if set, returns joinResponse.SingleCopy for a node that has been admitted.
	SingleCopy func(JoiningMember) bool
	// FloatingAddresses, if set, returns joinResponse.FloatingAddresses.
	FloatingAddresses func() map[string]int
	// ClientCAs, if set, returns joinResponse.ClientCAs. It requires HasToken.
	ClientCAs func() []byte
	// Relay is this member's name if it serves mailimport.NewRelayClient, and otherwise "".
	Relay string
	// OnJoined, if set, is told of each node that is admitted, and of the credential that it has presented.
	OnJoined func(m JoiningMember, credential string)
	Log      *slog.Logger
	// Now is the clock for certificates.
	Now func() time.Time
}

// joinError is an error that may be shown to the joining node. It says what to do and reveals no internal
// details.
type joinError struct{ text string }

// Error implements error.
func (e joinError) Error() string { return e.text }

// newJoinError returns a refusal with a formatted message.
func newJoinError(format string, args ...any) error { return joinError{fmt.Sprintf(format, args...)} }

// noCAKeyMessage starts the refusal of a member that cannot sign. Other versions match this text, so it must not
// change.
const noCAKeyMessage = "this member has no cluster.tls.ca_key to sign with"

// tokenAdvice ends the refusal of a node's certificate.
const tokenAdvice = "get a token with quorumta cluster token on a member, and run quorumta cluster rejoin --token TOKEN on this node"

// maxSharedConfigBytes is the size limit of the shared configuration in a joinResponse, in bytes. The cluster port carries
// at most 64 KiB.
const maxSharedConfigBytes = 40 << 10

// prepareWait is how much of the five seconds of a join request JoinServer.Prepare may take.
const prepareWait = time.Second

// Handle handles one join request. An error is safe to send to the joining node.
func (reg *JoinServer) Handle(ctx context.Context, body []byte) ([]byte, error) {
	resp, err := reg.processRequest(ctx, body)
	if err == nil {
		return json.Marshal(resp)
	}
	if known, ok := errors.AsType[joinError](err); ok {
		return nil, known
	}
	reg.Log.Error("failed to admit a node", "error", err)
	return nil, errors.New("this member cannot admit a node at the moment (see its log); try again, or join through another member")
}

// processRequest authenticates a join request, admits the node and returns the response. It admits nothing if the
// request is a preflight or asks for the client CAs, or while the configuration is still being stored. A request
// without a certificate comes from a new node, which has a token instead.
func (reg *JoinServer) processRequest(ctx context.Context, body []byte) (*joinResponse, error) {
	var r joinRequest
	if err := json.Unmarshal(body, &r); err != nil || r.Version != joinRequestVersion {
		return nil, newJoinError("cannot parse the join request: use the same version of quorumta on both nodes")
	}
	key, err := r.verifyProof()
	if err != nil {
		return nil, joinError{err.Error()}
	}
	if err := reg.validateRequest(&r, key); err != nil {
		return nil, err
	}
	if r.Check && reg.Files != nil {
		return reg.check(ctx, r)
	}
	if reg.asksForClientCAs(ctx, r) {
		return reg.clientCAPart(*r.ClientCAOffset), nil
	}
	if len(r.Certificate) == 0 && reg.Prepare != nil && reg.HasToken(ctx, r.Secret) {
		prepareCtx, cancel := context.WithTimeout(ctx, prepareWait)
		defer cancel()
		if err := reg.Prepare(prepareCtx); err != nil {
			if prepareCtx.Err() != nil {
				return &joinResponse{Pending: true}, nil
			}
			return nil, newJoinError("%v; the token is still valid", err)
		}
	}
	if isNew := len(r.Certificate) == 0; r.Preflight && reg.Files != nil && (!isNew || reg.HasToken(ctx, r.Secret)) {
		resp := preflightResponse(r.Member.Name, reg.Files(isNew, r.Member.Witness))
		if isNew {
			resp.Members = maps.Clone(reg.Membership.Members())
			delete(resp.Members, r.Member.Name) // the node that the applicant replaces
		}
		return resp, nil
	}
	resp := &joinResponse{Cluster: reg.Membership.ClusterID(), Name: r.Member.Name, Witness: r.Member.Witness}
	if len(r.Certificate) > 0 && !r.Renew {
		err = asJoinError(reg.Membership.Join(ctx, r.Member))
	} else {
		err = reg.signAndAdmit(ctx, r, key, resp)
	}
	if err != nil {
		return nil, err
	}
	if reg.OnJoined != nil {
		credential := "join token"
		if len(r.Certificate) > 0 {
			credential = "certificate " + r.Member.Name
		}
		reg.OnJoined(r.Member, credential)
	}
	resp.SingleCopy = reg.SingleCopy != nil && reg.SingleCopy(r.Member)
	if reg.FloatingAddresses != nil && !r.Member.Witness {
		resp.FloatingAddresses = reg.FloatingAddresses()
	}
	resp.Members = maps.Clone(reg.Membership.Members())
	resp.Members[r.Member.Name] = r.Member.Address
	reg.Log.Info("a node has joined", "member", r.Member.Name, "incarnation", r.Member.Incarnation, "address", r.Member.Address)
	return resp, nil
}

// preflightResponse returns the answer to a preflight request, with as many of the files as fit.
func preflightResponse(name string, files []string) *joinResponse {
	size := 0
	for i, file := range files {
		size += len(file) + len(`"",`)
		if size > maxSharedConfigBytes {
			files = files[:i]
			break
		}
	}
	return &joinResponse{Name: name, Preflight: true, Files: files}
}

// validateRequest checks the joining node's address, name and credentials, and assigns a name if it has
// none.
func (reg *JoinServer) validateRequest(r *joinRequest, key crypto.PublicKey) error {
	m := &r.Member
	if host, port, err := net.SplitHostPort(m.Address); err != nil || host == "" || port == "0" {
		return newJoinError("invalid node address %q: expected host:port", m.Address)
	} else if ip, err := netip.ParseAddr(host); err == nil && ip.IsUnspecified() {
		return newJoinError("%s is a wildcard address: set --host to an address that the other nodes can reach", host)
	} else if other := reg.conflictingName(host, m.Name); other != "" {
		return newJoinError("%s is the name of another member: use --host with this machine's own address", other)
	}
	if len(r.Certificate) > 0 {
		return reg.verifyCertificate(r, key)
	}
	if len(r.Secret) != api.JoinSecretSize {
		return newJoinError("the join request has neither a token nor a certificate")
	}
	if m.Name == "" {
		m.Name = firstFreeName(reg.Membership.Members())
	}
	if !config.IsNodeName(m.Name) || m.Name == control.FirstAdministrator {
		return newJoinError("invalid node name %q: use letters, digits, - and _ (%q is reserved)", m.Name, control.FirstAdministrator)
	}
	return nil
}

// conflictingName returns the member other than self, or the administrator, whose name equals host. A
// certificate for that host could impersonate it.
func (reg *JoinServer) conflictingName(host, self string) string {
	host = strings.ToLower(strings.TrimRight(host, "."))
	for _, name := range append(slices.Sorted(maps.Keys(reg.Membership.Members())), control.FirstAdministrator) {
		if name != self && strings.ToLower(name) == host {
			return name
		}
	}
	return ""
}

// verifyCertificate checks that the request's certificate is trusted, matches key and belongs to the named
// member, or to a member of the cluster from which this one was recovered.
func (reg *JoinServer) verifyCertificate(r *joinRequest, key crypto.PublicKey) error {
	cert, err := x509.ParseCertificate(r.Certificate)
	if err != nil {
		return newJoinError("the certificate in the join request cannot be parsed")
	}
	_, err = cert.Verify(x509.VerifyOptions{
		Roots: reg.Roots(), CurrentTime: reg.Now(), KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	})
	if err != nil {
		return newJoinError("the certificate was not issued by this cluster's CA, or has expired: %s", tokenAdvice)
	}
	if own, ok := cert.PublicKey.(interface{ Equal(crypto.PublicKey) bool }); !ok || !own.Equal(key) {
		return newJoinError("the join request is not signed with the certificate's key")
	}
	if cert.Subject.CommonName != r.Member.Name || r.Member.Name == control.FirstAdministrator {
		return newJoinError("the certificate belongs to %q, not to %q: use the node's own certificate", cert.Subject.CommonName, r.Member.Name)
	}
	subject := control.ReadCertificate(cert)
	_, isMember := reg.Membership.Members()[r.Member.Name]
	if !isMember && !reg.Membership.FormerCluster().admits(subject, r.Member.Witness, reg.Now()) {
		return newJoinError("%q is not a member: %s", r.Member.Name, tokenAdvice)
	}
	if isMember && !reg.IsCurrentMember(subject) {
		return newJoinError("the certificate belongs to an earlier member named %q: %s", r.Member.Name, tokenAdvice)
	}
	r.Member.CertIncarnation = subject.Incarnation
	r.Member.CertIssuedUnix = subject.Issued
	return nil
}

// signAndAdmit issues a certificate and admits the node. Everything that can fail happens before the token is
// consumed.
func (reg *JoinServer) signAndAdmit(ctx context.Context, r joinRequest, key crypto.PublicKey, resp *joinResponse) error {
	ca, err := reg.Signer()
	if errors.Is(err, pki.ErrNoCAKey) {
		return reg.noCAKeyError(ctx)
	}
	if err != nil {
		reg.Log.Error("cannot sign the certificate of a joining node", "error", err)
		return newJoinError("%s, because it cannot read the key file; join through another member; the token is still valid", noCAKeyMessage)
	}
	host, _, _ := net.SplitHostPort(r.Member.Address)
	subject := control.Certificate{Name: r.Member.Name, Incarnation: r.Member.Incarnation}
	now := reg.Now()
	cert, err := ca.Sign(key, subject, []string{r.Member.Name, host}, now)
	if err != nil {
		return err
	}
	if len(r.Certificate) == 0 {
		r.Member.CertIncarnation = subject.Incarnation
		r.Member.CertIssuedUnix = now.Unix()
	} // otherwise the old certificate stays valid until the new one is used, since the answer may be lost
	resp.Template, err = reg.Template()
	if err != nil {
		return err
	}
	if r.Member.Witness && reg.Restrict != nil { // the cluster does not admit a witness's certificate as a full node
		if err := reg.Restrict(resp.Template); err != nil {
			return err
		}
	}
	if reg.ClientCAs != nil && resp.Template.TLS.Clients != "" {
		resp.Template.TLS.ClientCASum = clientCAChecksum(reg.ClientCAs())
	}
	resp.Template.compress()
	resp.Certificate = string(cert)
	resp.CA = string(ca.PEM())
	if len(r.Certificate) > 0 {
		return asJoinError(reg.Membership.Join(ctx, r.Member))
	}
	if r.WantsCAKey && !r.Member.Witness {
		caKey, err := ca.KeyPEM()
		if err != nil {
			return err
		}
		resp.CAKey = string(caKey) // the answer is sent only if the token is valid
	}
	return asJoinError(reg.Membership.RedeemToken(ctx, r.Secret, r.Member))
}

// noCAKeyError returns the refusal of a member without the CA key, which says where to join instead.
func (reg *JoinServer) noCAKeyError(ctx context.Context) error {
	if reg.Signers == nil {
		return newJoinError("%s: join through another member; the token is still valid", noCAKeyMessage)
	}
	if names := reg.Signers(ctx); len(names) > 0 {
		return newJoinError("%s: use --join %s (%s); the token is still valid", noCAKeyMessage, reg.Membership.Members()[names[0]], names[0])
	}
	return newJoinError("%s, and no other running member has one. Copy ca.key to a member, set cluster.tls.ca_key and restart it. "+
		"If the key is lost, remove the dead nodes (quorumta cluster remove NODE), create a new CA (quorumta cluster certificate rotate), "+
		"then get a new token and join through the member that created the CA", noCAKeyMessage)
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
