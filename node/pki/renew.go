package pki

import (
	"context"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"quorumta/admin/api"
	"quorumta/cluster/control"
	"quorumta/internal/rpc"
	"quorumta/internal/timeutil"
)

// RPC methods for renewals.
const (
	methodRenew   rpc.Method[struct{}, renewResponse]      = "authority.renew"
	methodCertify rpc.Method[certifyRequest, signResponse] = "authority.certify"
)

const (
	// renewBefore is how long before expiry a certificate is renewed, but at most a third of its lifetime.
	renewBefore = 30 * 24 * time.Hour
	// renewalCheckInterval is how often a node checks its certificate. It is short because the clock can be corrected at
	// any time. Failures back off exponentially from renewalCheckInterval to maxRenewalBackoff.
	renewalCheckInterval = 5 * time.Second
	maxRenewalBackoff    = 6 * time.Hour
	// clockTolerance is how far in the future a certificate's validity may begin.
	clockTolerance = time.Minute
)

// Renewals holds the settings and status of a node's certificate renewals.
type Renewals struct {
	Log *slog.Logger
	// CertFile and KeyFile are the configured files. They are updated too if they are writable.
	CertFile, KeyFile string
	// Count counts renewals by result.
	Count metric.Int64Counter

	renewMu sync.Mutex // held while this node renews its certificate

	mu      sync.Mutex // guards failed
	lastErr error      // why the last renewal failed
}

type (
	// certifyRequest asks for a certificate for the caller's new key.
	certifyRequest struct {
		Key   []byte   `json:"key"`
		Hosts []string `json:"hosts"`
	}
	// renewResponse reports when a member's certificate expires.
	renewResponse struct {
		Expires time.Time `json:"expires"`
	}
)

// isRenewalDue reports whether a certificate should be renewed: it expires soon, or was issued under a clock that was
// ahead.
func isRenewalDue(c *x509.Certificate, now time.Time) bool {
	return c.NotAfter.Sub(now) < min(renewBefore, c.NotAfter.Sub(c.NotBefore)/3) || isNotYetValid(c, now)
}

// isNotYetValid reports whether a certificate is not valid yet.
func isNotYetValid(c *x509.Certificate, now time.Time) bool {
	return c.NotBefore.Sub(now) > clockTolerance
}

// checkDates returns an error unless the certificate (DER) is valid by this node's time.
func (e *Rotator) checkDates(der []byte) error {
	c, err := x509.ParseCertificate(der)
	if err != nil {
		return err
	}
	if now := e.Node.Now(); isNotYetValid(c, now) || now.After(c.NotAfter) {
		return fmt.Errorf("the new certificate is valid from %s to %s, but the time on %s is %s; synchronize the nodes' clocks",
			c.NotBefore.Format(time.RFC3339), c.NotAfter.Format(time.RFC3339), e.Node.Name(), now.UTC().Format(time.RFC3339))
	}
	return nil
}

// LastError returns the error of this node's last renewal, or "".
func (r *Renewals) LastError() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.lastErr == nil {
		return ""
	}
	return r.lastErr.Error()
}

// RunRenewals renews this node's certificate when it is due or lacks one of the node's hosts, until ctx ends.
func (e *Rotator) RunRenewals(ctx context.Context) error {
	tick := time.NewTicker(renewalCheckInterval) // the first tick gives a starting node time to find the others
	defer tick.Stop()
	var retryAt time.Time // by the monotonic clock
	pause := renewalCheckInterval
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return nil
		}
		presented := e.CurrentCertificate()
		if !isRenewalDue(presented, e.Node.Now()) && len(e.missingHosts()) == 0 {
			retryAt = time.Time{}
			pause = renewalCheckInterval
			continue
		}
		if time.Now().Before(retryAt) {
			continue
		}
		if _, err := e.renewLocally(ctx); err != nil && ctx.Err() == nil {
			e.Log.Warn("failed to renew the node's certificate; retrying", "expires", presented.NotAfter, "after", pause.String(), "error", err)
		}
		retryAt = time.Now().Add(pause - renewalCheckInterval/2)
		pause = timeutil.Backoff{Min: renewalCheckInterval, Max: maxRenewalBackoff}.Next(pause)
	}
}

// renewLocally renews this node's certificate and records the result. Existing connections continue, and new
// ones use the new certificate.
func (e *Rotator) renewLocally(ctx context.Context) (renewResponse, error) {
	e.renewMu.Lock()
	defer e.renewMu.Unlock()
	err := e.replaceCertificate(ctx)
	e.mu.Lock()
	e.lastErr = err
	e.mu.Unlock()
	result := "renewed"
	if err != nil {
		result = "failed"
	}
	e.Count.Add(ctx, 1, metric.WithAttributes(attribute.String("result", result)))
	if err != nil {
		return renewResponse{}, err
	}
	end := e.CurrentCertificate().NotAfter
	e.Log.Info("renewed the node's certificate", "expires", end)
	if err := e.Keyring.InstallRenewed(e.CertFile, e.KeyFile); err != nil {
		e.Log.Info("the new certificate is stored only in the data directory", "why", err)
	}
	return renewResponse{end}, nil
}

// replaceCertificate generates a key, has it certified and stores the result in the keyring.
func (e *Rotator) replaceCertificate(ctx context.Context) error {
	old := e.CurrentCertificate()
	key, err := NewKey()
	if err != nil {
		return err
	}
	public, err := x509.MarshalPKIXPublicKey(&key.PublicKey)
	if err != nil {
		return err
	}
	s, err := e.requestCertificate(ctx, certifyRequest{public, e.nextHosts()})
	if err != nil {
		return err
	}
	return e.Keyring.Renew(old, key, s.Certificate, s.CA)
}

// requestCertificate asks each live member for a certificate, starting with this node, until one signs.
func (e *Rotator) requestCertificate(ctx context.Context, c certifyRequest) (signResponse, error) {
	names := []string{e.Node.Name()}
	for _, x := range e.Node.Nodes() {
		if x.Alive && x.Name != names[0] {
			names = append(names, x.Name)
		}
	}
	var errs []error
	for _, name := range names {
		s, err := methodCertify.Call(ctx, e.Node.Call, name, c)
		if block, _ := pem.Decode([]byte(s.Certificate)); err == nil && block != nil {
			err = e.checkDates(block.Bytes)
			if err == nil {
				return s, nil
			}
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", name, err))
		}
	}
	return signResponse{}, errors.Join(append(errs, errNoSigner)...)
}

// handleCertify issues a certificate for the calling member only. The response is empty if this node lacks the
// CA key.
func (e *Rotator) handleCertify(ctx context.Context, c certifyRequest) (signResponse, error) {
	caller := rpc.Caller(ctx)
	public, err := x509.ParsePKIXPublicKey(c.Key)
	if err != nil {
		return signResponse{}, fmt.Errorf("cannot parse the node's public key: %w", err)
	}
	m := e.Node.Map()
	member, has := m.Member(caller)
	if !has {
		return signResponse{}, fmt.Errorf("cannot issue a certificate to %s, which is not a member of the cluster", caller)
	}
	ca, err := e.signer()
	if errors.Is(err, ErrNoCAKey) {
		return signResponse{}, nil
	}
	if err != nil {
		return signResponse{}, err
	}
	own := slices.DeleteFunc(c.Hosts, func(host string) bool { return impersonatesOther(m, caller, host) })
	cert, err := ca.Sign(public, m.Renewal(member), own, e.Node.Now())
	if err != nil {
		return signResponse{}, err
	}
	return signResponse{string(cert), string(ca.PEM())}, nil
}

// impersonatesOther reports whether host is the name of a member other than own, or of the administrator.
func impersonatesOther(m control.Map, self, host string) bool {
	named := func(name string) bool {
		return name != self && strings.EqualFold(strings.TrimRight(host, "."), name)
	}
	return named(control.FirstAdministrator) || slices.ContainsFunc(m.Members, func(x control.Member) bool { return named(x.Name) })
}

// Renew renews the certificate of one member, or of all if node is "". Failures are reported per member in the
// result.
func (e *Rotator) Renew(ctx context.Context, node string) (*api.RenewResponse, error) {
	out := &api.RenewResponse{Members: []api.Certificate{}}
	for _, x := range e.Node.Nodes() {
		if node != "" && x.Name != node {
			continue
		}
		c := api.Certificate{Name: x.Name}
		var l renewResponse
		err := error(nil)
		if x.Alive {
			l, err = methodRenew.Call(ctx, e.Node.Call, x.Name, struct{}{})
		} else {
			err = errors.New("the node is not responding; it will renew its certificate automatically when it is back")
		}
		c.Expires = (api.Time{Time: l.Expires})
		if err != nil {
			c.Error = err.Error()
		}
		out.Members = append(out.Members, c)
	}
	return out, nil
}
