package certs

import (
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"sync"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"quorumta/admin/api"
	"quorumta/cluster"
	"quorumta/cluster/control"
	"quorumta/config/value"
	"quorumta/internal/encryption"
	"quorumta/internal/timeutil"
	"quorumta/internal/tlsutil"
	"quorumta/node/pki"
)

const (
	// Item names of the account key and, as a prefix, of the certificates.
	accountItem     = "acme/account"
	certificateItem = "acme/certificate/"
	// acmeCheckInterval is how often certificates are checked. Failed orders back off exponentially from
	// minBackoff to maxBackoff, because CAs enforce rate limits.
	acmeCheckInterval = time.Minute
	minBackoff        = 2 * time.Minute
	maxBackoff        = 12 * time.Hour
	// minFetchRetry is the first pause after a failure to fetch a certificate from the cluster. It doubles up to
	// acmeCheckInterval.
	minFetchRetry = time.Second
	// silenceCheckInterval is how often a silent node checks whether it may place orders.
	silenceCheckInterval = time.Second
)

// ACMEOptions configures a ACMEManager. All fields are required, except for IsSilent and Commands.
type ACMEOptions struct {
	Node *cluster.Node
	// IsSilent reports whether the CA must not be contacted, because the account and the names may belong to another
	// cluster. The stored certificates are still served.
	IsSilent func() bool
	// DataDir is the data directory.
	DataDir string
	// Listen holds this node's challenge ports.
	Listen value.ChallengeListeners
	Log    *slog.Logger
	// Orders counts orders, by result.
	Orders metric.Int64Counter
	// Commands starts the command that publishes DNS challenges. It is required if there is one.
	Commands *Commands
}

// Commands says how commands are run.
type Commands struct {
	// Start starts a command in its own session and with minimal privileges.
	Start func(*exec.Cmd) error
}

// ACMEManager manages the ACME certificates. It is safe for concurrent use.
type ACMEManager struct {
	o         ACMEOptions
	responder challengeResponder
	wake      chan struct{} // wakes Run after a configuration change
	// unfinished holds the orders to resume, by certificate name. It belongs to Run.
	unfinished map[string]*unfinishedOrder

	mu         sync.Mutex // guards the rest
	settings   *value.ACME
	states     map[string]*certState // by name
	restricted bool                  // this node is a witness that gets no certificates
	notReady   error                 // why the cluster cannot store certificates yet
}

// unfinishedOrder is an order that the CA is still working on.
type unfinishedOrder struct {
	order
	// settings holds the settings with which it was placed, and number is the item that it is to replace.
	settings   *value.ACME
	itemNumber uint64
}

// certState holds a certificate, or its temporary substitute, and the state of its orders.
type certState struct {
	pair *tls.Certificate
	// isSelfSigned is set while pair is self-signed.
	isSelfSigned bool
	// itemNumber is the item that it came from, names the names that it was ordered for, and directory its CA, or ""
	// if an older version stored it.
	itemNumber       uint64
	names, directory string
	renewalInfo      renewalInfo
	// copyKey is the key with which the copy on disk is encrypted, or 0.
	copyKey encryption.KeyID
	// lastErr is the last order error on this node, tries the number of failures, and next the earliest retry.
	// The CA at blockedBy forbids retries before blockedUntil, even after a configuration change.
	lastErr               error
	failures              int
	retryAt, blockedUntil time.Time
	blockedBy             string
	// renewedAt is when this node last obtained a certificate, and advised when it did so with advice from the CA.
	renewedAt, advisedRenewalAt time.Time
}

// cancelBackoff allows the next order at once, unless the CA at directory has requested a delay.
func (h *certState) cancelBackoff(directory string) {
	h.retryAt = time.Time{}
	if h.blockedBy == directory {
		h.retryAt = h.blockedUntil
	}
}

// NewACMEManager returns an ACMEManager for the certificates in settings, which may be nil. It registers the RPC
// handler that receives challenges from other nodes.
func NewACMEManager(o ACMEOptions, settings *value.ACME) (*ACMEManager, error) {
	k := &ACMEManager{o: o, wake: make(chan struct{}, 1), states: map[string]*certState{}, unfinished: map[string]*unfinishedOrder{}}
	methodChallenge.Handle(o.Node, func(_ context.Context, c challenge) (struct{}, error) {
		k.responder.add(c, time.Now())
		return struct{}{}, nil
	})
	return k, k.Configure(settings)
}

// Configure replaces the set of certificates to maintain.
func (k *ACMEManager) Configure(settings *value.ACME) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	if settings != nil {
		for _, x := range settings.Certificates {
			if h := k.states[x.Name]; h != nil {
				h.renewalInfo.nextQueryAt = time.Time{}
				h.cancelBackoff(settings.Directory)
				continue
			}
			h, err := k.initialState(x)
			if err != nil {
				return err
			}
			k.states[x.Name] = h
		}
	}
	k.settings = settings
	select {
	case k.wake <- struct{}{}:
	default:
	}
	return nil
}

// initialState returns the copy on disk, or else a self-signed certificate.
func (k *ACMEManager) initialState(x value.ACMECertificate) (*certState, error) {
	text, err := pki.ReadSecretFile(k.o.Node.Keys(), k.localPath(x.Name))
	if err == nil {
		var pair tls.Certificate
		pair, err = tls.X509KeyPair(text, text)
		if err == nil {
			return &certState{pair: &pair}, nil
		}
	}
	if !errors.Is(err, fs.ErrNotExist) {
		k.o.Log.Warn("failed to read the local copy of an ACME certificate; using the cluster's copy instead", "name", x.Name, "error", err)
	}
	pair, err := temporaryCertificate(x.Names, time.Now())
	return &certState{pair: pair, isSelfSigned: true}, err
}

// localPath returns the path of the local copy of a certificate and its key.
func (k *ACMEManager) localPath(name string) string {
	return filepath.Join(k.o.DataDir, "acme", fmt.Sprintf("%x.pem", name))
}

// temporaryCertificate returns a temporary self-signed certificate. Most mail servers accept one.
func temporaryCertificate(names []string, now time.Time) (*tls.Certificate, error) {
	key, err := pki.NewKey()
	if err != nil {
		return nil, err
	}
	return pki.SelfSigned(key, names, now)
}

// Get returns the certificate with the given configured name, or nil.
func (k *ACMEManager) Get(name string) *tls.Certificate {
	k.mu.Lock()
	defer k.mu.Unlock()
	if h := k.states[name]; h != nil {
		return h.pair
	}
	return nil
}

// ClientCertificate returns the named certificate for an outbound connection. It fails unless the CA has issued one
// that is still valid, because a server might reject mail permanently otherwise.
func (k *ACMEManager) ClientCertificate(name string) (*tls.Certificate, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	h := k.states[name]
	if h == nil || h.isSelfSigned {
		return nil, fmt.Errorf("the ACME certificate %s has not been issued yet; run quorumta cluster status to see why", name)
	}
	if err := tlsutil.CheckValidity(h.pair.Leaf, time.Now()); err != nil {
		return nil, fmt.Errorf("ACME certificate %s: %w; run quorumta cluster status to see why", name, err)
	}
	return h.pair, nil
}

// ForHost returns the first certificate that is valid for host, or nil.
func (k *ACMEManager) ForHost(host string) *tls.Certificate {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.settings == nil {
		return nil
	}
	for _, x := range k.settings.Certificates {
		if h := k.states[x.Name]; h != nil && h.pair.Leaf.VerifyHostname(host) == nil {
			return h.pair
		}
	}
	return nil
}

// List returns the expiry time and any error of each certificate.
func (k *ACMEManager) List() (all []api.Certificate) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.settings == nil || k.restricted {
		return nil
	}
	for _, x := range k.settings.Certificates {
		h := k.states[x.Name]
		if h == nil {
			continue
		}
		c := api.Certificate{Name: x.Name, Issued: api.Time{Time: h.pair.Leaf.NotBefore}, Expires: api.Time{Time: h.pair.Leaf.NotAfter}}
		if h.lastErr != nil {
			c.Error = h.lastErr.Error()
		} else if k.notReady != nil {
			c.Error = k.notReady.Error()
		}
		all = append(all, c)
	}
	return all
}

// Run serves challenges and fetches new certificates until ctx ends. On one node, it also places orders.
func (k *ACMEManager) Run(ctx context.Context) error {
	var responders sync.WaitGroup
	responders.Go(func() { k.responder.serve(ctx, k.o.Listen, k.o.Log) })
	defer responders.Wait()
	defer k.abandonOrders(nil)
	retry := minFetchRetry
	for {
		changed := k.o.Node.MapChanged()
		k.mu.Lock()
		settings := k.settings
		k.mu.Unlock()
		k.abandonOrders(settings)
		silent := k.o.IsSilent != nil && k.o.IsSilent()
		fetchFailed := false
		if k.o.Node.Restricted() {
			k.deleteLocalCopies()
		} else if settings != nil {
			fetchFailed = k.reconcile(ctx, settings, silent)
		}
		pause := acmeCheckInterval
		if fetchFailed {
			pause = retry
			retry = timeutil.Backoff{Min: minFetchRetry, Max: acmeCheckInterval}.Next(retry)
		} else {
			retry = minFetchRetry
		}
		if silent && settings != nil && !fetchFailed {
			pause = silenceCheckInterval
		}
		select {
		case <-changed:
		case <-k.wake:
		case <-time.After(pause):
		case <-ctx.Done():
			return nil
		}
	}
}

// abandonOrders gives up the unfinished orders whose settings differ from wanted, or whose certificate another node
// has obtained.
func (k *ACMEManager) abandonOrders(settings *value.ACME) {
	for name, o := range k.unfinished {
		if !reflect.DeepEqual(o.settings, settings) || o.itemNumber != k.state(name).itemNumber {
			o.abandon()
			delete(k.unfinished, name)
		}
	}
}

// deleteLocalCopies deletes the certificates and keys that a witness fetched before encryption was turned on.
func (k *ACMEManager) deleteLocalCopies() {
	k.mu.Lock()
	k.restricted = true
	k.mu.Unlock()
	if err := os.RemoveAll(filepath.Dir(k.localPath(""))); err != nil {
		k.o.Log.Warn("failed to delete this witness's copies of ACME keys", "error", err)
	}
}

// reconcile fetches the certificates that other nodes ordered, and orders those that are due unless the node is
// silent. It does nothing while the cluster cannot store them; the map changes once it can. It reports whether a fetch
// has failed, as happens on a new node that has not reached the other members yet.
func (k *ACMEManager) reconcile(ctx context.Context, settings *value.ACME, silent bool) (fetchFailed bool) {
	if !k.updateReadiness(k.o.Node.Map()) {
		return false
	}
	for _, x := range settings.Certificates {
		if err := k.fetchFromCluster(ctx, x.Name); err != nil {
			if !errors.Is(err, control.ErrVersionConflict) { // the next map lists a newer certificate
				k.o.Log.Warn("failed to fetch an ACME certificate that another node ordered", "name", x.Name, "error", err)
			}
			fetchFailed = true
			continue
		}
		if !silent && k.isOrderer() {
			k.maintain(ctx, settings, x)
		}
	}
	return fetchFailed
}

// updateReadiness records and reports whether the cluster can store certificates yet. If not, that must not count as a
// failed order, whose backoff would delay the first one.
func (k *ACMEManager) updateReadiness(m control.Map) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.notReady = m.CheckItemsSupported()
	return k.notReady == nil
}

// fetchFromCluster installs the cluster's certificate and saves a local copy, if it differs from this node's.
func (k *ACMEManager) fetchFromCluster(ctx context.Context, name string) error {
	x := k.o.Node.Map().NewestItem(certificateItem + name)
	active, keyErr := k.o.Node.Keys().Active()
	k.mu.Lock()
	known := k.states[name].itemNumber == x.Number && (k.states[name].copyKey == active.ID() || x.Number == 0 || keyErr != nil)
	k.mu.Unlock()
	if known {
		return nil
	}
	text, err := k.o.Node.Content(ctx, x)
	if err != nil {
		return err
	}
	pair, err := tls.X509KeyPair(text, text)
	if err != nil {
		return err
	}
	k.mu.Lock()
	h := k.states[name]
	h.pair = &pair
	h.itemNumber = x.Number
	h.names = x.Label
	h.lastErr = nil
	h.failures = 0
	h.retryAt = time.Time{}
	h.copyKey = active.ID()
	h.isSelfSigned = false
	h.directory = directoryOf(text)
	h.renewalInfo = renewalInfo{}
	k.mu.Unlock()
	k.o.Log.Info("ACME certificate installed", "name", name, "expires", pair.Leaf.NotAfter)
	return pki.WriteSecretFile(k.o.Node.Keys(), k.localPath(name), text)
}

// runOrder runs one order, and schedules a retry if it fails.
func (k *ACMEManager) runOrder(ctx context.Context, settings *value.ACME, x value.ACMECertificate) {
	before := k.state(x.Name)
	limit := orderTimeout
	if settings.DNS != nil {
		limit += dnsPublishTimeout + time.Duration(settings.DNS.Wait)
	}
	orderCtx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	err := k.tryOrder(orderCtx, settings, x, &before)
	if ctx.Err() != nil {
		return
	}
	result := "signed"
	if err != nil {
		result = "failed"
	}
	k.o.Orders.Add(ctx, 1, metric.WithAttributes(attribute.String("result", result)))
	if err == nil {
		k.mu.Lock()
		defer k.mu.Unlock()
		h := k.states[x.Name]
		h.renewedAt = time.Now()
		if !h.renewalInfo.renewAt.IsZero() && !k.o.Node.Now().Before(h.renewalInfo.renewAt) {
			h.advisedRenewalAt = h.renewedAt
		}
		return // fetchFromCluster installs it
	}
	k.scheduleRetry(settings, x.Name, err, time.Now())
}

// scheduleRetry records that an order for the named certificate, placed with the settings in wanted, has failed.
func (k *ACMEManager) scheduleRetry(settings *value.ACME, name string, err error, now time.Time) {
	k.mu.Lock()
	h := k.states[name]
	pause := retryDelay(h.failures, h.pair.Leaf.NotAfter.Sub(now), requestedDelay(err, now))
	err = withRetryTime(err, now)
	h.lastErr = err
	h.failures++
	h.retryAt = now.Add(pause)
	h.blockedUntil = now.Add(requestedDelay(err, now))
	h.blockedBy = settings.Directory
	if k.settings != settings && k.settings != nil { // reloaded during the order
		h.cancelBackoff(k.settings.Directory)
		pause = max(h.retryAt.Sub(now), 0)
	}
	k.mu.Unlock()
	k.o.Log.Error("ACME certificate order failed; keeping the current certificate and retrying later", "name", name, "after", pause.String(), "error", err)
}

// retryDelay returns the backoff after tries failures. It is shortened for a certificate that expires in left,
// but never below the CA's requested delay, later.
func retryDelay(failures int, remainingValidity, requestedDelay time.Duration) time.Duration {
	pause := timeutil.Backoff{Min: minBackoff, Max: maxBackoff}.Delay(failures)
	if remainingValidity > 0 {
		pause = max(min(pause, remainingValidity/8), minBackoff)
	}
	return max(pause, requestedDelay)
}

// tryOrder obtains a certificate to replace current and stores it in the cluster. Without acme.dns, it alternates
// between the available challenge types on retries. An unfinished order is kept in k.unfinished, and resumed by the
// next call.
func (k *ACMEManager) tryOrder(ctx context.Context, settings *value.ACME, wanted value.ACMECertificate, current *certState) error {
	key, err := k.accountKey(ctx)
	if err != nil {
		return err
	}
	client, err := newClient(settings, key)
	if err != nil {
		return err
	}
	if err := registerAccount(ctx, client, settings); err != nil {
		return err
	}
	challengeTypes := []string{http01}
	switch {
	case settings.DNS != nil:
		challengeTypes = []string{dns01}
	case k.o.Listen.HTTP == "":
		challengeTypes = []string{alpn01}
	case k.o.Listen.TLS != "":
		challengeTypes = append(challengeTypes, alpn01)
	}
	o := order{client: client, challengeType: challengeTypes[current.failures%len(challengeTypes)], publish: k.publishChallenges}
	o.dns = dnsPublisher{Settings: settings.DNS, Log: k.o.Log}
	if k.o.Commands != nil {
		o.dns.Start = k.o.Commands.Start
	}
	if current.directory == settings.Directory && !current.renewalInfo.renewAt.IsZero() {
		o.replaces = certificateID(current.pair.Leaf)
	}
	if !current.isSelfSigned && !wanted.RotateKey { // TLSA records may name the key
		o.key, _ = current.pair.PrivateKey.(crypto.Signer)
	}
	if earlier := k.unfinished[wanted.Name]; earlier != nil {
		o = earlier.order
		o.client = client
		delete(k.unfinished, wanted.Name)
	}
	text, err := o.obtainCertificate(ctx, wanted.Names)
	if o.url != "" {
		k.unfinished[wanted.Name] = &unfinishedOrder{order: o, settings: settings, itemNumber: current.itemNumber}
	}
	if err != nil {
		return err
	}
	name := certificateItem + wanted.Name
	item := control.Item{Name: name, Label: namesLabel(wanted), By: k.o.Node.Name()}
	return k.o.Node.StoreItem(ctx, item, withDirectory(text, settings.Directory), k.o.Node.Map().NewestItem(name).Number, 1)
}

// accountKey returns the cluster's ACME account key, generating and storing it on first use.
func (k *ACMEManager) accountKey(ctx context.Context) (*ecdsa.PrivateKey, error) {
	x := k.o.Node.Map().NewestItem(accountItem)
	if x.Number == 0 {
		key, err := pki.NewKey()
		if err != nil {
			return nil, err
		}
		text, err := pki.KeyPEM(key)
		if err != nil {
			return nil, err
		}
		return key, k.o.Node.StoreItem(ctx, control.Item{Name: accountItem, By: k.o.Node.Name()}, text, 0, 1)
	}
	text, err := k.o.Node.Content(ctx, x)
	if err != nil {
		return nil, err
	}
	block, _ := pem.Decode(text)
	if block == nil {
		return nil, errors.New("the ACME account key is not valid PEM")
	}
	key, err := x509.ParsePKCS8PrivateKey(block.Bytes)
	if own, ok := key.(*ecdsa.PrivateKey); ok {
		return own, nil
	}
	return nil, errors.Join(errors.New("the ACME account key is not a valid ECDSA key"), err)
}
