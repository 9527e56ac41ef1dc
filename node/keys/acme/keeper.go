// Package acme has a CA sign certificates for the listeners (RFC 8555), one for all nodes.
//
// The leader of the control group orders and renews them. Every node answers the CA's
// challenges, so that it does not matter to which of them a name leads. What the CA signs is
// kept with its key by the cluster, as an item of its map, and each node has a copy on its disk.
// Until there is a certificate, or when its renewal fails, mail goes on with what there is.
package acme

import (
	"context"
	"crypto/ecdsa"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"quorumta/cluster"
	"quorumta/cluster/control"
	"quorumta/cluster/jsoncall"
	"quorumta/internal/admin/api"
	"quorumta/internal/config"
	"quorumta/internal/config/value"
	"quorumta/node/keys/authority"
	"quorumta/node/keys/durable"
)

const (
	// What the cluster keeps: the key of the account, and certificates by their names.
	accountItem     = "acme/account"
	certificateItem = "acme/certificate/"
	// methodAnswer has a member answer a challenge.
	methodAnswer = "acme.answer"
	// lookEvery is how often certificates are looked at. After a failure an order is repeated
	// after firstPause, and each time after twice as long, up to longestPause: CAs refuse who
	// asks too often.
	lookEvery    = time.Minute
	firstPause   = 2 * time.Minute
	longestPause = 12 * time.Hour
	// tellBound is how long a member may take to learn of a challenge.
	tellBound = 5 * time.Second
)

// Options say what a keeper works with; every field is needed.
type Options struct {
	Node *cluster.Node
	// Data is the data directory.
	Data string
	// Listen is where this node answers the CA.
	Listen value.Challenges
	Log    *slog.Logger
	// Orders counts orders, by result.
	Orders metric.Int64Counter
}

// Keeper has the certificates. Its methods are safe for concurrent use.
type Keeper struct {
	o       Options
	answers answers
	stir    chan struct{} // sent to when there is something to look at

	mu     sync.Mutex // guards the rest
	wanted *config.ACME
	held   map[string]*held // by name
	early  error            // why nothing can be ordered yet
}

// held is a certificate, or what is shown until it is there.
type held struct {
	pair *tls.Certificate
	// number is that of the item that it is from, and names are those it was ordered for.
	number uint64
	names  string
	// failed is why the last order failed here, tries how many have, and next when another may
	// be placed. Before barred the CA at this address wants to hear nothing of it, also if the
	// configuration changes.
	failed       error
	tries        int
	next, barred time.Time
	barredBy     string
}

// New makes a keeper of what a configuration wants; nil: nothing.
func New(o Options, wanted *config.ACME) (*Keeper, error) {
	k := &Keeper{o: o, stir: make(chan struct{}, 1), held: map[string]*held{}}
	o.Node.Handle(methodAnswer, jsoncall.Handler(func(_ context.Context, c challenge) (struct{}, error) {
		k.answers.add(c, time.Now())
		return struct{}{}, nil
	}))
	return k, k.Want(wanted)
}

// Want changes what certificates there are to be.
func (k *Keeper) Want(wanted *config.ACME) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	if wanted != nil {
		for _, x := range wanted.Certificates {
			if k.held[x.Name] != nil {
				if h := k.held[x.Name]; h.barredBy == wanted.Directory {
					h.next = h.barred
				} else {
					h.next = time.Time{}
				}
				continue
			}
			h, err := k.begin(x)
			if err != nil {
				return err
			}
			k.held[x.Name] = h
		}
	}
	k.wanted = wanted
	select {
	case k.stir <- struct{}{}:
	default:
	}
	return nil
}

// begin is what is shown at first: the copy on disk, or a certificate that nobody has signed.
func (k *Keeper) begin(x value.Issued) (*held, error) {
	text, err := os.ReadFile(k.copyOf(x.Name))
	if err == nil {
		var pair tls.Certificate
		if pair, err = tls.X509KeyPair(text, text); err == nil {
			return &held{pair: &pair}, nil
		}
	}
	if !errors.Is(err, fs.ErrNotExist) {
		k.o.Log.Warn("failed to read the local copy of an ACME certificate; using the cluster's copy instead", "name", x.Name, "error", err)
	}
	pair, err := unsigned(x.Names, time.Now())
	return &held{pair: pair}, err
}

// copyOf is the file on disk with a certificate and its key.
func (k *Keeper) copyOf(name string) string {
	return filepath.Join(k.o.Data, "acme", fmt.Sprintf("%x.pem", name))
}

// unsigned is a certificate that nobody has signed. Most mail servers take any.
func unsigned(names []string, now time.Time) (*tls.Certificate, error) {
	key, err := authority.NewKey()
	if err != nil {
		return nil, err
	}
	return authority.Unsigned(key, names, now)
}

// Get is the certificate of a name, nil where none is wanted.
func (k *Keeper) Get(name string) *tls.Certificate {
	k.mu.Lock()
	defer k.mu.Unlock()
	if h := k.held[name]; h != nil {
		return h.pair
	}
	return nil
}

// For is the first certificate for a host; nil where there is none.
func (k *Keeper) For(host string) *tls.Certificate {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.wanted == nil {
		return nil
	}
	for _, x := range k.wanted.Certificates {
		if h := k.held[x.Name]; h != nil && h.pair.Leaf.VerifyHostname(host) == nil {
			return h.pair
		}
	}
	return nil
}

// List tells how long the certificates last, and what is wrong.
func (k *Keeper) List() (all []api.Certificate) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.wanted == nil {
		return nil
	}
	for _, x := range k.wanted.Certificates {
		h := k.held[x.Name]
		if h == nil {
			continue
		}
		c := api.Certificate{Name: x.Name, Expires: api.Time{Time: h.pair.Leaf.NotAfter}}
		if h.failed != nil {
			c.Error = h.failed.Error()
		} else if k.early != nil {
			c.Error = k.early.Error()
		}
		all = append(all, c)
	}
	return all
}

// Run answers the CA, learns of certificates, and orders them while this node leads the control
// group, until ctx ends.
func (k *Keeper) Run(ctx context.Context) error {
	var answering sync.WaitGroup
	answering.Go(func() { k.answers.serve(ctx, k.o.Listen, k.o.Log) })
	defer answering.Wait()
	tick := time.NewTicker(lookEvery)
	defer tick.Stop()
	for {
		changed := k.o.Node.MapChanged()
		k.mu.Lock()
		wanted := k.wanted
		k.mu.Unlock()
		if wanted != nil {
			k.look(ctx, wanted)
		}
		select {
		case <-changed:
		case <-k.stir:
		case <-tick.C:
		case <-ctx.Done():
			return nil
		}
	}
}

// look takes over what others have ordered, and orders what is due. Nothing is while the cluster
// cannot keep it: the map changes when it can.
func (k *Keeper) look(ctx context.Context, wanted *config.ACME) {
	if !k.mayOrder(k.o.Node.Map()) {
		return
	}
	for _, x := range wanted.Certificates {
		if err := k.learn(ctx, x.Name); err != nil {
			k.o.Log.Warn("failed to fetch an ACME certificate that another node ordered", "name", x.Name, "error", err)
			continue
		}
		if k.o.Node.Leader(0) == k.o.Node.Name() && k.due(x, time.Now()) {
			k.order(ctx, wanted, x)
		}
	}
}

// mayOrder reports whether the cluster can keep what the CA signs. That it cannot yet is no failure
// of an order, which would make the first one late.
func (k *Keeper) mayOrder(m control.Map) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.early = m.MayKeep()
	return k.early == nil
}

// learn takes a certificate from the cluster, if it has another than this node.
func (k *Keeper) learn(ctx context.Context, name string) error {
	x := k.o.Node.Map().Newest(certificateItem + name)
	k.mu.Lock()
	known := k.held[name].number == x.Number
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
	h := k.held[name]
	h.pair, h.number, h.names, h.failed, h.tries, h.next = &pair, x.Number, x.Label, nil, 0, time.Time{}
	k.mu.Unlock()
	k.o.Log.Info("ACME certificate installed", "name", name, "expires", pair.Leaf.NotAfter)
	path := k.copyOf(name)
	return errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), durable.Replace(path, text))
}

// due reports whether a certificate is to be ordered: there is none, it is for other names, or
// it has a third of its life left, as CAs advise.
func (k *Keeper) due(x value.Issued, now time.Time) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	h := k.held[x.Name]
	if now.Before(h.next) {
		return false
	}
	leaf := h.pair.Leaf
	return h.number == 0 || h.names != label(x) || leaf.NotAfter.Sub(now) < leaf.NotAfter.Sub(leaf.NotBefore)/3
}

// label are the names of a certificate, in order.
func label(x value.Issued) string {
	return strings.Join(slices.Sorted(slices.Values(x.Names)), " ")
}

// order has the CA sign, and the cluster keep what it has signed.
func (k *Keeper) order(ctx context.Context, wanted *config.ACME, x value.Issued) {
	k.mu.Lock()
	tries := k.held[x.Name].tries
	k.mu.Unlock()
	bounded, cancel := context.WithTimeout(ctx, orderBound)
	defer cancel()
	err := k.tryOrder(bounded, wanted, x, tries)
	if ctx.Err() != nil {
		return
	}
	result := "signed"
	if err != nil {
		result = "failed"
	}
	k.o.Orders.Add(ctx, 1, metric.WithAttributes(attribute.String("result", result)))
	if err == nil {
		return // learn takes it
	}
	now := time.Now()
	k.mu.Lock()
	h := k.held[x.Name]
	pause := pauseOf(tries, h.pair.Leaf.NotAfter.Sub(now), later(err, now))
	err = withRetryTime(err, now)
	h.failed, h.tries, h.next = err, tries+1, now.Add(pause)
	h.barred, h.barredBy = now.Add(later(err, now)), wanted.Directory
	k.mu.Unlock()
	k.o.Log.Error("ACME certificate order failed; keeping the current certificate and retrying later", "name", x.Name, "after", pause.String(), "error", err)
}

// pauseOf is how long nothing is ordered after so many failures: not before the CA wants to be asked,
// and otherwise often enough for a certificate that has so long to live.
func pauseOf(tries int, left, later time.Duration) time.Duration {
	pause := min(firstPause<<min(tries, 10), longestPause)
	if left > 0 {
		pause = max(min(pause, left/8), firstPause)
	}
	return max(pause, later)
}

func (k *Keeper) tryOrder(ctx context.Context, wanted *config.ACME, x value.Issued, tries int) error {
	key, err := k.account(ctx)
	if err != nil {
		return err
	}
	client, err := newClient(wanted, key)
	if err != nil {
		return err
	}
	if err := register(ctx, client, wanted); err != nil {
		return err
	}
	kinds := []string{http01}
	switch {
	case k.o.Listen.HTTP == "":
		kinds = []string{alpn01}
	case k.o.Listen.TLS != "":
		kinds = append(kinds, alpn01)
	}
	o := order{client: client, kind: kinds[tries%len(kinds)], show: k.publish}
	text, err := o.certificate(ctx, x.Names)
	if err != nil {
		return err
	}
	name := certificateItem + x.Name
	item := cluster.Item{Name: name, Label: label(x), By: k.o.Node.Name()}
	return k.o.Node.Keep(ctx, item, text, k.o.Node.Map().Newest(name).Number, 1)
}

// publish has all members that answer know a challenge.
func (k *Keeper) publish(ctx context.Context, c challenge) error {
	ctx, cancel := context.WithTimeout(ctx, tellBound)
	defer cancel()
	k.answers.add(c, time.Now())
	var telling sync.WaitGroup
	for _, x := range k.o.Node.Nodes() {
		if x.Alive && x.Name != k.o.Node.Name() {
			telling.Go(func() {
				if err := jsoncall.Call(k.o.Node.Call).Do(ctx, x.Name, methodAnswer, c, &struct{}{}); err != nil {
					k.o.Log.Warn("failed to send an ACME challenge to a cluster member", "member", x.Name, "error", err)
				}
			})
		}
	}
	telling.Wait()
	return ctx.Err()
}

// account is the key of the cluster's account at the CA; the first order draws one.
func (k *Keeper) account(ctx context.Context) (*ecdsa.PrivateKey, error) {
	x := k.o.Node.Map().Newest(accountItem)
	if x.Number == 0 {
		key, err := authority.NewKey()
		if err != nil {
			return nil, err
		}
		text, err := authority.KeyPEM(key)
		if err != nil {
			return nil, err
		}
		return key, k.o.Node.Keep(ctx, cluster.Item{Name: accountItem, By: k.o.Node.Name()}, text, 0, 1)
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
