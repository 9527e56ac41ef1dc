// Package exchange has all members of a running cluster change to a new CA, and signs for
// administrators.
//
// First every member trusts the old CA and a new one. Then each gets a certificate of the
// new one, by which it is known at once. Last the old one is trusted no more, and what still
// stands by it ends. At every moment each member trusts what any other shows. An exchange
// that was cut off leaves both trusted, and is begun anew.
package exchange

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

	"quorumta/cluster"
	"quorumta/cluster/control"
	"quorumta/cluster/jsoncall"
	"quorumta/internal/admin/api"
	"quorumta/node/keys/authority"
	"quorumta/node/keys/keyring"
)

// Calls between the nodes. A name and its JSON may change only with the version of the
// cluster.
const (
	methodBegin  = "authority.begin"
	methodAdopt  = "authority.adopt"
	methodSign   = "authority.sign"
	methodHasKey = "authority.has_key"
)

// mapBound is how long a change of the map may take to come to every member.
const mapBound = 15 * time.Second

// Exchange is a node's part.
type Exchange struct {
	Node *cluster.Node
	Ring *keyring.Ring
	// Shown is the certificate that the node shows now, by its files as they are now, Configured the CA's of its
	// configuration, DER.
	Shown      func() *x509.Certificate
	Configured []byte
	// Hosts are the names and addresses at which others look for the node.
	Hosts []string

	running sync.Mutex // held while this node exchanges
	Renewals
}

type (
	begin struct {
		// Trusting: the member begins once it trusts this CA, DER.
		Trusting []byte `json:"trusting"`
	}
	begun struct {
		Key   []byte   `json:"key"`
		Hosts []string `json:"hosts"`
		Signs bool     `json:"signs"`
	}
	adopt struct {
		Certificate string `json:"certificate"`
		CA          string `json:"ca"`
		CAKey       string `json:"ca_key,omitempty"`
	}
	sign struct {
		Name    string    `json:"name"`
		Key     []byte    `json:"key"`
		Expires time.Time `json:"expires"`
	}
	signed struct {
		Certificate string `json:"certificate,omitempty"`
		CA          string `json:"ca,omitempty"`
	}
)

// Handle gives the node its part in the exchanges that others begin. It is called before
// the node runs.
func (e *Exchange) Handle() {
	e.Node.Handle(methodBegin, jsoncall.Handler(e.begin))
	e.Node.Handle(methodAdopt, jsoncall.Handler(func(_ context.Context, a adopt) (struct{}, error) {
		// What is adopted counts for as long as the configuration has the certificate that it has
		// now, which a renewal may have changed a moment ago: the ring has to know that one.
		e.Shown()
		return struct{}{}, e.Ring.Adopt(a.Certificate, a.CA, a.CAKey)
	}))
	e.Node.Handle(methodRenew, jsoncall.Handler(func(ctx context.Context, _ struct{}) (Lasting, error) { return e.renewHere(ctx) }))
	e.Node.Handle(methodCertify, e.certify)
	e.Node.Handle(methodHasKey, jsoncall.Handler(func(context.Context, struct{}) (bool, error) {
		_, err := e.signer()
		return err == nil, nil
	}))
	e.Node.Handle(methodSign, jsoncall.Handler(func(_ context.Context, s sign) (signed, error) { return e.signHere(s) }))
}

func (e *Exchange) begin(_ context.Context, b begin) (begun, error) {
	if !slices.ContainsFunc(e.Node.Authorities(), func(der []byte) bool { return string(der) == string(b.Trusting) }) {
		return begun{}, errors.New("this node has not yet received the cluster map that trusts the new CA")
	}
	key, err := e.Ring.Begin()
	return begun{Key: key, Hosts: e.hosts(), Signs: e.Ring.Signs()}, err
}

// hosts are the names and addresses for the node's next certificate: those of the present one, and
// where it has moved to.
func (e *Exchange) hosts() []string { return append(hosts(e.Shown()), e.lacking()...) }

// lacking are those of its hosts for which the present certificate does not count.
func (e *Exchange) lacking() (some []string) {
	m, known := e.Node.Map(), hosts(e.Shown())
	for _, host := range e.Hosts {
		if ip, err := netip.ParseAddr(host); err == nil {
			host = ip.Unmap().WithZone("").String()
		}
		if host != "" && !slices.Contains(known, host) && !speaksForOther(m, e.Node.Name(), host) {
			some, known = append(some, host), append(known, host)
		}
	}
	return some
}

// hosts are the names and addresses that a certificate is for.
func hosts(of *x509.Certificate) []string {
	all := slices.Clone(of.DNSNames)
	for _, ip := range of.IPAddresses {
		all = append(all, ip.String())
	}
	return all
}

// Run has all members change to a new CA.
func (e *Exchange) Run(ctx context.Context) (*api.Exchanged, error) {
	if !e.running.TryLock() {
		return nil, errors.New("this node is already rotating the CA")
	}
	defer e.running.Unlock()
	before := e.Node.Map()
	members, err := e.ready(before)
	if err != nil {
		return nil, err
	}
	old := before.Authorities
	if len(old) == 0 {
		old = [][]byte{e.Configured}
	}
	// Dates of rights and of a CA are whole seconds. The CA gets a new one, so that the list of
	// rights shows every certificate from before the exchange as cut off.
	time.Sleep(time.Until(time.Now().Truncate(time.Second).Add(time.Second)))
	ca, err := authority.New(time.Now())
	if err != nil {
		return nil, err
	}
	both := append(slices.Clone(old), ca.DER())
	if len(both) > 3 {
		both = both[len(both)-3:] // left by exchanges that were cut off: the newest are in use
	}
	if err := e.Node.Trust(ctx, before.Authorities, both); err != nil {
		return nil, fmt.Errorf("trust a new CA: %w", err)
	}
	out, err := e.renew(ctx, ca, members)
	if err == nil {
		err = e.joinedMeanwhile(members)
	}
	if err != nil {
		return nil, fmt.Errorf("%w; both the old and the new CA remain trusted: run the rotation again", err)
	}
	if err := e.Node.Trust(ctx, both, [][]byte{ca.DER()}); err != nil {
		return nil, fmt.Errorf("every member has its new certificate, but the old CA is still trusted: run the rotation again: %w", err)
	}
	return out, nil
}

// ready are the members, if all can take part.
func (e *Exchange) ready(m control.Map) ([]control.Member, error) {
	var absent []string
	for _, n := range e.Node.Nodes() {
		if !n.Alive {
			absent = append(absent, n.Name)
		}
	}
	if len(absent) > 0 {
		return nil, fmt.Errorf("%s is not responding and would be locked out: start it, or remove it with quorumta cluster remove, and run the rotation again",
			strings.Join(absent, ", "))
	}
	return m.Members, nil
}

// renew gives every member a certificate of the new CA, and its key to those that sign.
func (e *Exchange) renew(ctx context.Context, ca *authority.Authority, members []control.Member) (*api.Exchanged, error) {
	hash := ca.Fingerprint()
	out := &api.Exchanged{CA: string(ca.PEM()), SHA256: hex.EncodeToString(hash[:]), Members: []string{}, Signers: []string{}}
	key, err := ca.KeyPEM()
	if err != nil {
		return nil, err
	}
	asked := make([]begun, len(members))
	for i, x := range members {
		if asked[i], err = e.askToBegin(ctx, x.Name, ca.DER()); err != nil {
			return nil, fmt.Errorf("%s failed to start the rotation: %w", x.Name, err)
		}
		if asked[i].Signs {
			out.Signers = append(out.Signers, x.Name)
		}
	}
	if len(out.Signers) == 0 { // the key was kept elsewhere; somebody must have the new one
		out.Signers = []string{e.Node.Name()}
	}
	for i, x := range members {
		public, err := x509.ParsePKIXPublicKey(asked[i].Key)
		if err != nil {
			return nil, fmt.Errorf("the key of %s: %w", x.Name, err)
		}
		cert, err := ca.Sign(public, e.Node.Map().Renewal(x), asked[i].Hosts, time.Now())
		if err != nil {
			return nil, err
		}
		a := adopt{Certificate: string(cert), CA: out.CA}
		if slices.Contains(out.Signers, x.Name) {
			a.CAKey = string(key)
		}
		if err := e.call(ctx, x.Name, methodAdopt, a, &struct{}{}); err != nil {
			return nil, fmt.Errorf("%s failed to install its new certificate: %w", x.Name, err)
		}
		out.Members = append(out.Members, x.Name)
	}
	return out, nil
}

// joinedMeanwhile fails where a member has come since the exchange began: its certificate may
// be of the old CA. From now on all members sign with the new one.
func (e *Exchange) joinedMeanwhile(members []control.Member) error {
	for _, x := range e.Node.Map().Members {
		if !slices.ContainsFunc(members, func(y control.Member) bool { return x.RaftID() == y.RaftID() }) {
			return fmt.Errorf("%s joined during the rotation", x.Name)
		}
	}
	return nil
}

// askToBegin asks until the member has the map that trusts the new CA.
func (e *Exchange) askToBegin(ctx context.Context, name string, ca []byte) (b begun, err error) {
	ctx, cancel := context.WithTimeout(ctx, mapBound)
	defer cancel()
	for {
		if err = e.call(ctx, name, methodBegin, begin{ca}, &b); err == nil {
			return b, nil
		}
		select {
		case <-time.After(100 * time.Millisecond):
		case <-ctx.Done():
			return b, err
		}
	}
}

func (e *Exchange) call(ctx context.Context, node, method string, request, answer any) error {
	return jsoncall.Call(e.Node.Call).Do(ctx, node, method, request, answer)
}

// CA is the newest CA that the members trust, PEM.
func (e *Exchange) CA() string {
	der := e.Configured
	if all := e.Node.Authorities(); len(all) > 0 {
		der = all[len(all)-1]
	}
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
}

// Sign makes a certificate for an administrator, here or at a member that has the CA's
// key.
func (e *Exchange) Sign(ctx context.Context, name string, key []byte, expires time.Time) (cert, ca string, err error) {
	s := sign{name, key, expires}
	out, err := e.signHere(s)
	for _, x := range e.Node.Nodes() {
		if err == nil && out.Certificate != "" {
			return out.Certificate, out.CA, nil
		}
		if x.Alive && x.Name != e.Node.Name() {
			err = e.call(ctx, x.Name, methodSign, s, &out)
		}
	}
	if err == nil && out.Certificate == "" {
		err = errNoSigner
	}
	return out.Certificate, out.CA, err
}

// Signers returns the responsive members that hold the CA key. Members of an older version cannot
// be asked, and are included.
func (e *Exchange) Signers(ctx context.Context) (names []string) {
	for _, x := range e.Node.Nodes() {
		if !x.Alive {
			continue
		}
		var hasKey bool
		if err := e.call(ctx, x.Name, methodHasKey, struct{}{}, &hasKey); hasKey || errors.Is(err, cluster.ErrNoMethod) {
			names = append(names, x.Name)
		}
	}
	return names
}

var errNoSigner = errors.New("no reachable member has the cluster's CA key (cluster.tls.ca_key): copy it to one of them, or run quorumta cluster certificate rotate")

// signer is the CA that there is now, with its key; keyring.ErrNoKey where this node does not
// sign, or would with a CA that was exchanged.
func (e *Exchange) signer() (*authority.Authority, error) {
	ca, err := e.Ring.Signer()
	if err != nil {
		return nil, err
	}
	if all := e.Node.Authorities(); len(all) > 0 && string(all[len(all)-1]) != string(ca.DER()) {
		return nil, keyring.ErrNoKey
	}
	return ca, nil
}

// signHere signs here; the answer is empty where the CA's key is not.
func (e *Exchange) signHere(s sign) (out signed, err error) {
	public, err := x509.ParsePKIXPublicKey(s.Key)
	if err != nil {
		return out, fmt.Errorf("the key: %w", err)
	}
	ca, err := e.signer()
	if errors.Is(err, keyring.ErrNoKey) {
		return out, nil
	}
	if err != nil {
		return out, err
	}
	cert, err := ca.SignPerson(public, s.Name, time.Now(), s.Expires)
	return signed{string(cert), string(ca.PEM())}, err
}
