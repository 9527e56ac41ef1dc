package pki

import (
	"context"
	"crypto/x509"
	"encoding/hex"
	"encoding/pem"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"quorumta/admin/api"
	"quorumta/cluster"
	"quorumta/cluster/control"
	"quorumta/internal/rpc"
)

// RPC methods. Their names and JSON may change only with the cluster's format version.
const (
	methodBegin  rpc.Method[beginRequest, beginResponse] = "authority.begin"
	methodAdopt  rpc.Method[adoptRequest, struct{}]      = "authority.adopt"
	methodSign   rpc.Method[signRequest, signResponse]   = "authority.sign"
	methodHasKey rpc.Method[struct{}, bool]              = "authority.has_key"
)

// mapTimeout is how long a cluster map change may take to reach a member.
const mapTimeout = 15 * time.Second

// Rotator is one node's part in rotations and renewals.
type Rotator struct {
	Node    *cluster.Node
	Keyring *Keyring
	// CurrentCertificate returns the node's current certificate, after rechecking its files. ConfiguredCA is the configured
	// CA certificate in DER.
	CurrentCertificate func() *x509.Certificate
	ConfiguredCA       []byte
	// Hosts are the names and addresses at which other nodes reach this one.
	Hosts []string

	rotateMu sync.Mutex // held while this node runs a rotation
	Renewals
}

type (
	beginRequest struct {
		// NewCA is the new CA in DER. The member must already trust it.
		NewCA []byte `json:"trusting"`
	}
	beginResponse struct {
		Key      []byte   `json:"key"`
		Hosts    []string `json:"hosts"`
		HasCAKey bool     `json:"signs"`
	}
	adoptRequest struct {
		Certificate string `json:"certificate"`
		CA          string `json:"ca"`
		CAKey       string `json:"ca_key,omitempty"`
	}
	signRequest struct {
		Name    string    `json:"name"`
		Key     []byte    `json:"key"`
		Expires time.Time `json:"expires"`
	}
	signResponse struct {
		Certificate string `json:"certificate,omitempty"`
		CA          string `json:"ca,omitempty"`
	}
)

// RegisterHandlers registers the RPC handlers. It must be called before the node runs.
func (e *Rotator) RegisterHandlers() {
	methodBegin.Handle(e.Node, e.handleBegin)
	methodAdopt.Handle(e.Node, func(_ context.Context, a adoptRequest) (struct{}, error) {
		// Adopted credentials are tied to the configured certificate, which a renewal may just have changed.
		// Make the ring see the current one.
		e.CurrentCertificate()
		return struct{}{}, e.Keyring.Activate(a.Certificate, a.CA, a.CAKey)
	})
	methodRenew.Handle(e.Node, func(ctx context.Context, _ struct{}) (renewResponse, error) { return e.renewLocally(ctx) })
	methodCertify.Handle(e.Node, e.handleCertify)
	methodHasKey.Handle(e.Node, func(context.Context, struct{}) (bool, error) {
		_, err := e.signer()
		return err == nil, nil
	})
	methodSign.Handle(e.Node, func(_ context.Context, s signRequest) (signResponse, error) { return e.signLocally(s) })
}

// handleBegin generates this node's key for a rotation, once it trusts the new CA and finds it valid.
func (e *Rotator) handleBegin(_ context.Context, b beginRequest) (beginResponse, error) {
	if !slices.ContainsFunc(e.Node.Authorities(), func(der []byte) bool { return string(der) == string(b.NewCA) }) {
		return beginResponse{}, errors.New("this node does not trust the new CA yet")
	}
	if err := e.checkDates(b.NewCA); err != nil {
		return beginResponse{}, err
	}
	key, err := e.Keyring.GenerateNextKey()
	return beginResponse{Key: key, Hosts: e.nextHosts(), HasCAKey: e.Keyring.HasCAKey()}, err
}

// nextHosts returns the hosts for the node's next certificate: those of the current one plus any new ones.
func (e *Rotator) nextHosts() []string {
	return append(certificateHosts(e.CurrentCertificate()), e.missingHosts()...)
}

// missingHosts returns the node's hosts that its current certificate does not cover.
func (e *Rotator) missingHosts() (missing []string) {
	m := e.Node.Map()
	known := certificateHosts(e.CurrentCertificate())
	for _, host := range e.Hosts {
		if ip, err := netip.ParseAddr(host); err == nil {
			host = ip.Unmap().WithZone("").String()
		}
		if host != "" && !slices.Contains(known, host) && !impersonatesOther(m, e.Node.Name(), host) {
			missing = append(missing, host)
			known = append(known, host)
		}
	}
	return missing
}

// certificateHosts returns the DNS names and IP addresses in a certificate.
func certificateHosts(cert *x509.Certificate) []string {
	all := slices.Clone(cert.DNSNames)
	for _, ip := range cert.IPAddresses {
		all = append(all, ip.String())
	}
	return all
}

// Rotate rotates the CA on all members. Every member must be alive.
func (e *Rotator) Rotate(ctx context.Context) (*api.RotateResponse, error) {
	if !e.rotateMu.TryLock() {
		return nil, errors.New("this node is already rotating the CA")
	}
	defer e.rotateMu.Unlock()
	before := e.Node.Map()
	members, err := e.requireAllAlive(before)
	if err != nil {
		return nil, err
	}
	old := before.Authorities
	if len(old) == 0 {
		old = [][]byte{e.ConfiguredCA}
	}
	// Access grants and CAs are dated in whole seconds. Start a new second, so that the access list shows
	// every earlier certificate as revoked.
	time.Sleep(time.Until(time.Now().Truncate(time.Second).Add(time.Second)))
	ca, err := NewAuthority(e.Node.Now())
	if err != nil {
		return nil, err
	}
	combined := append(slices.Clone(old), ca.DER())
	if len(combined) > 3 {
		combined = combined[len(combined)-3:] // left by interrupted rotations; the newest are in use
	}
	if err := e.Node.Trust(ctx, before.Authorities, combined); err != nil {
		return nil, fmt.Errorf("cannot add the new CA to the cluster's trusted CAs: %w", err)
	}
	out, err := e.reissueAll(ctx, ca, members)
	if err == nil {
		err = e.checkNoNewMembers(members)
	}
	if err != nil {
		return nil, fmt.Errorf("%w; both the old and the new CA remain trusted: run the rotation again", err)
	}
	if err := e.Node.Trust(ctx, combined, [][]byte{ca.DER()}); err != nil {
		return nil, fmt.Errorf("every member has its new certificate, but the old CA is still trusted (%w); run the rotation again", err)
	}
	return out, nil
}

// requireAllAlive returns the members, or an error if any is unresponsive.
func (e *Rotator) requireAllAlive(m control.Map) ([]control.Member, error) {
	var absent []string
	for _, n := range e.Node.Nodes() {
		if !n.Alive {
			absent = append(absent, n.Name)
		}
	}
	if len(absent) > 0 {
		return nil, fmt.Errorf("these members are not responding and would be locked out: %s. Start them, or remove them with quorumta cluster remove; then run the rotation again",
			strings.Join(absent, ", "))
	}
	return m.Members, nil
}

// reissueAll gives every member a certificate from the new CA, and the CA key to those that sign.
func (e *Rotator) reissueAll(ctx context.Context, ca *Authority, members []control.Member) (*api.RotateResponse, error) {
	hash := ca.Fingerprint()
	out := &api.RotateResponse{CA: string(ca.PEM()), SHA256: hex.EncodeToString(hash[:]), Members: []string{}, Signers: []string{}}
	key, err := ca.KeyPEM()
	if err != nil {
		return nil, err
	}
	responses := make([]beginResponse, len(members))
	for i, x := range members {
		responses[i], err = e.beginOnMember(ctx, x.Name, ca.DER())
		if err != nil {
			return nil, fmt.Errorf("%s failed to start the rotation: %w", x.Name, err)
		}
		if responses[i].HasCAKey && !x.Witness {
			out.Signers = append(out.Signers, x.Name)
		}
	}
	if len(out.Signers) == 0 { // the old key was kept offline, but some node must hold the new one
		out.Signers = []string{e.chooseFullNode(members)}
	}
	for i, x := range members {
		public, err := x509.ParsePKIXPublicKey(responses[i].Key)
		if err != nil {
			return nil, fmt.Errorf("cannot parse the public key that node %s sent: %w", x.Name, err)
		}
		cert, err := ca.Sign(public, e.Node.Map().Renewal(x), responses[i].Hosts, e.Node.Now())
		if err != nil {
			return nil, err
		}
		a := adoptRequest{Certificate: string(cert), CA: out.CA}
		if slices.Contains(out.Signers, x.Name) {
			a.CAKey = string(key)
		}
		if _, err := methodAdopt.Call(ctx, e.Node.Call, x.Name, a); err != nil {
			return nil, fmt.Errorf("%s failed to install its new certificate: %w", x.Name, err)
		}
		out.Members = append(out.Members, x.Name)
	}
	return out, nil
}

// chooseFullNode returns the name of this node or, if it is a witness, of the first full node.
func (e *Rotator) chooseFullNode(members []control.Member) string {
	first := slices.IndexFunc(members, func(x control.Member) bool { return !x.Witness })
	if first < 0 || !e.Node.Map().Witness(e.Node.Name()) {
		return e.Node.Name()
	}
	return members[first].Name
}

// checkNoNewMembers fails if a member joined during the rotation, since its certificate may be from the old
// CA. From now on all members sign with the new one.
func (e *Rotator) checkNoNewMembers(members []control.Member) error {
	for _, x := range e.Node.Map().Members {
		if !slices.ContainsFunc(members, func(y control.Member) bool { return x.RaftID() == y.RaftID() }) {
			return fmt.Errorf("node %s joined the cluster during the CA rotation", x.Name)
		}
	}
	return nil
}

// beginOnMember calls methodBegin until the member has the map that trusts the new CA, or mapTimeout passes.
func (e *Rotator) beginOnMember(ctx context.Context, name string, ca []byte) (b beginResponse, err error) {
	ctx, cancel := context.WithTimeout(ctx, mapTimeout)
	defer cancel()
	for {
		b, err = methodBegin.Call(ctx, e.Node.Call, name, beginRequest{ca})
		if err == nil {
			return b, nil
		}
		select {
		case <-time.After(100 * time.Millisecond):
		case <-ctx.Done():
			return b, err
		}
	}
}

// NewestCA returns the newest trusted CA certificate in PEM.
func (e *Rotator) NewestCA() string {
	der := e.ConfiguredCA
	if all := e.Node.Authorities(); len(all) > 0 {
		der = all[len(all)-1]
	}
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
}

// Sign issues an administrator certificate, locally or on a member that has the CA key.
func (e *Rotator) Sign(ctx context.Context, name string, key []byte, expires time.Time) (cert, ca string, err error) {
	s := signRequest{name, key, expires}
	out, err := e.signLocally(s)
	for _, x := range e.Node.Nodes() {
		if err == nil && out.Certificate != "" {
			return out.Certificate, out.CA, nil
		}
		if x.Alive && x.Name != e.Node.Name() {
			out, err = methodSign.Call(ctx, e.Node.Call, x.Name, s)
		}
	}
	if err == nil && out.Certificate == "" {
		err = errNoSigner
	}
	return out.Certificate, out.CA, err
}

// Signers returns the responsive members that hold the CA key.
func (e *Rotator) Signers(ctx context.Context) (names []string) {
	for _, x := range e.Node.Nodes() {
		if !x.Alive {
			continue
		}
		if hasKey, err := methodHasKey.Call(ctx, e.Node.Call, x.Name, struct{}{}); err == nil && hasKey {
			names = append(names, x.Name)
		}
	}
	return names
}

var errNoSigner = errors.New("no reachable member has the cluster's CA key (cluster.tls.ca_key): copy it to one of them, or run quorumta cluster certificate rotate")

// signer returns the current CA with its key. It returns ErrNoCAKey if this node has no key, or only
// that of a replaced CA.
func (e *Rotator) signer() (*Authority, error) {
	ca, err := e.Keyring.Signer()
	if err != nil {
		return nil, err
	}
	if all := e.Node.Authorities(); len(all) > 0 && string(all[len(all)-1]) != string(ca.DER()) {
		return nil, ErrNoCAKey
	}
	return ca, nil
}

// signLocally issues an administrator certificate. The result is empty if this node lacks the CA key.
func (e *Rotator) signLocally(s signRequest) (out signResponse, err error) {
	public, err := x509.ParsePKIXPublicKey(s.Key)
	if err != nil {
		return out, fmt.Errorf("cannot parse the node's public key: %w", err)
	}
	ca, err := e.signer()
	if errors.Is(err, ErrNoCAKey) {
		return out, nil
	}
	if err != nil {
		return out, err
	}
	cert, err := ca.SignAdministrator(public, s.Name, e.Node.Now(), s.Expires)
	return signResponse{string(cert), string(ca.PEM())}, err
}
