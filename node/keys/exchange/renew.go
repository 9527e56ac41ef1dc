package exchange

import (
	"context"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"quorumta/cluster/control"
	"quorumta/internal/admin/api"
	"quorumta/node/keys/authority"
	"quorumta/node/keys/keyring"
)

// More calls between the nodes.
const (
	methodRenew   = "authority.renew"
	methodCertify = "authority.certify"
)

const (
	// ahead is how long before its end a certificate is renewed, if that is not more than a
	// third of its life.
	ahead = 30 * 24 * time.Hour
	// lookEvery is how often a node looks at its own. After a failure it tries again after
	// firstPause, and each time after twice as long, up to lookEvery.
	lookEvery  = 6 * time.Hour
	firstPause = 5 * time.Second
)

// Renewals are how the renewals of a node's certificate go.
type Renewals struct {
	Log *slog.Logger
	// CertFile and KeyFile are the configuration's; they get the new certificate as well,
	// where the node may write them.
	CertFile, KeyFile string
	// Count counts them, by result.
	Count metric.Int64Counter

	renewing sync.Mutex // held while this node renews its certificate

	mu     sync.Mutex // guards failed
	failed error      // why the last renewal failed
}

type (
	// certify asks for a certificate of the caller's new key.
	certify struct {
		Key   []byte   `json:"key"`
		Hosts []string `json:"hosts"`
	}
	// Lasting says how long a member's certificate lasts.
	Lasting struct {
		Expires time.Time `json:"expires"`
	}
)

// Due reports whether a certificate is to be renewed.
func Due(c *x509.Certificate, now time.Time) bool {
	return c.NotAfter.Sub(now) < min(ahead, c.NotAfter.Sub(c.NotBefore)/3)
}

// Failed is why the last renewal of this node's certificate failed; "" if it did not.
func (r *Renewals) Failed() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.failed == nil {
		return ""
	}
	return r.failed.Error()
}

// Keep renews this node's certificate in time, and where the node has another address than it is for,
// until ctx ends.
func (e *Exchange) Keep(ctx context.Context) error {
	wait, pause := firstPause, firstPause // a node that starts finds the others first
	for {
		select {
		case <-time.After(wait):
		case <-ctx.Done():
			return nil
		}
		wait = lookEvery
		if shown := e.Shown(); Due(shown, time.Now()) || len(e.lacking()) > 0 {
			if _, err := e.renewHere(ctx); err != nil && ctx.Err() == nil {
				e.Log.Warn("failed to renew the node's certificate; retrying",
					"expires", shown.NotAfter, "after", pause.String(), "error", err)
				wait, pause = pause, min(2*pause, lookEvery)
			}
		} else {
			pause = firstPause
		}
	}
}

// renewHere gives this node a certificate that lasts anew. Connections that there are go on,
// and new ones are made with it.
func (e *Exchange) renewHere(ctx context.Context) (Lasting, error) {
	e.renewing.Lock()
	defer e.renewing.Unlock()
	err := e.renewOwn(ctx)
	e.mu.Lock()
	e.failed = err
	e.mu.Unlock()
	result := "renewed"
	if err != nil {
		result = "failed"
	}
	e.Count.Add(ctx, 1, metric.WithAttributes(attribute.String("result", result)))
	if err != nil {
		return Lasting{}, err
	}
	end := e.Shown().NotAfter
	e.Log.Info("renewed the node's certificate", "expires", end)
	if err := e.Ring.InstallRenewed(e.CertFile, e.KeyFile); err != nil {
		e.Log.Info("the new certificate is stored only in the data directory", "why", err)
	}
	return Lasting{end}, nil
}

func (e *Exchange) renewOwn(ctx context.Context) error {
	old := e.Shown()
	key, err := authority.NewKey()
	if err != nil {
		return err
	}
	public, err := x509.MarshalPKIXPublicKey(&key.PublicKey)
	if err != nil {
		return err
	}
	s, err := e.certified(ctx, certify{public, e.hosts()})
	if err != nil {
		return err
	}
	return e.Ring.Renew(old, key, s.Certificate, s.CA)
}

// certified asks the members, this one first, for a certificate.
func (e *Exchange) certified(ctx context.Context, c certify) (signed, error) {
	names := []string{e.Node.Name()}
	for _, x := range e.Node.Nodes() {
		if x.Alive && x.Name != names[0] {
			names = append(names, x.Name)
		}
	}
	var errs []error
	for _, name := range names {
		var s signed
		err := e.call(ctx, name, methodCertify, c, &s)
		if err == nil && s.Certificate != "" {
			return s, nil
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", name, err))
		}
	}
	return signed{}, errors.Join(append(errs, errNoSigner)...)
}

// certify signs for the member that asks, and for nobody else. The answer is empty where the
// CA's key is not.
func (e *Exchange) certify(_ context.Context, from string, body []byte) ([]byte, error) {
	var c certify
	if err := json.Unmarshal(body, &c); err != nil {
		return nil, fmt.Errorf("bad request: %w", err)
	}
	public, err := x509.ParsePKIXPublicKey(c.Key)
	if err != nil {
		return nil, fmt.Errorf("the key: %w", err)
	}
	m := e.Node.Map()
	who, has := m.Member(from)
	if !has {
		return nil, fmt.Errorf("%s is not a member", from)
	}
	ca, err := e.signer()
	if errors.Is(err, keyring.ErrNoKey) {
		return json.Marshal(signed{})
	}
	if err != nil {
		return nil, err
	}
	own := slices.DeleteFunc(c.Hosts, func(host string) bool { return speaksForOther(m, from, host) })
	cert, err := ca.Sign(public, m.Renewal(who), own, time.Now())
	if err != nil {
		return nil, err
	}
	return json.Marshal(signed{string(cert), string(ca.PEM())})
}

// speaksForOther reports whether a host has the name of another member, or of the
// administrator.
func speaksForOther(m control.Map, own, host string) bool {
	named := func(name string) bool {
		return name != own && strings.EqualFold(strings.TrimRight(host, "."), name)
	}
	return named(authority.Administrator) || slices.ContainsFunc(m.Members, func(x control.Member) bool { return named(x.Name) })
}

// Renew has a member renew its certificate, or with "" all of them. Who could not is told in
// the answer.
func (e *Exchange) Renew(ctx context.Context, node string) (*api.Renewed, error) {
	out := &api.Renewed{Members: []api.Certificate{}}
	for _, x := range e.Node.Nodes() {
		if node != "" && x.Name != node {
			continue
		}
		c := api.Certificate{Name: x.Name}
		var l Lasting
		err := error(nil)
		if x.Alive {
			err = e.call(ctx, x.Name, methodRenew, struct{}{}, &l)
		} else {
			err = errors.New("not responding; it will renew its certificate itself when it is back")
		}
		if c.Expires = (api.Time{Time: l.Expires}); err != nil {
			c.Error = err.Error()
		}
		out.Members = append(out.Members, c)
	}
	return out, nil
}
