package sim_test

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"quorumta/security/credential"
)

const (
	// revocationTime is how long a node that a revocation has not reached may go on confirming the credential.
	revocationTime = 10 * time.Second
	// stableApplication always has an entry. That of rolledBackApplication comes and goes with the configuration.
	stableApplication     = "billing"
	rolledBackApplication = "shop"
)

// issuedCredential is a credential whose secret the operator has received.
type issuedCredential struct {
	credential.Ref
	secret string
	// shards is how many shards there were at first.
	shards int
	// revoking is set before the first attempt to revoke it, and revokedAt once one is confirmed.
	revoking  atomic.Bool
	revokedAt atomic.Pointer[time.Time]
}

// credentials adds and revokes credentials among the faults, while every process tries all of them (PROTOCOL 80).
type credentials struct {
	mu  sync.Mutex // guards all
	all []*issuedCredential
	// entryRemoved is set while the configuration lacks rolledBackApplication.
	entryRemoved atomic.Bool
	// finished ends the checks, because incidents roll disks back.
	finished atomic.Bool
}

// drawCredentials returns a schedule in which credentials are added and revoked, and the configuration is rolled back.
func drawCredentials(r *rand.Rand, duration time.Duration) (s schedule) {
	for at := 2 * time.Second; at < duration; at += between(r, 3*time.Second, 9*time.Second) {
		application := []string{stableApplication, rolledBackApplication}[r.IntN(2)]
		node := r.IntN(60)
		lifetime := between(r, time.Second, 12*time.Second)
		s = append(s, fault{at: at, name: "the operator replaces a credential and the configuration", begin: func(c *Cluster, _ *sink) func() {
			c.credentials.entryRemoved.Store(!c.credentials.entryRemoved.Load())
			c.decisions.running.Go(func() {
				if issued := c.credentials.add(c, application, node); issued != nil {
					time.Sleep(lifetime)
					issued.revoke(c, node+1)
				}
			})
			return nil
		}})
	}
	return s
}

// add adds a credential through the member with the given number. It returns nil if that is not confirmed.
func (cs *credentials) add(c *Cluster, application string, node int) *issuedCredential {
	issued := &issuedCredential{}
	confirmed := c.confirms(node, func(p *process) error {
		issued.shards = len(p.node.Shards())
		added, secret, err := p.credentials.Add(context.Background(), application, "ann", 0)
		issued.Ref = added.Ref
		issued.secret = secret
		return err
	})
	if !confirmed {
		return nil
	}
	cs.mu.Lock()
	defer cs.mu.Unlock()
	cs.all = append(cs.all, issued)
	return issued
}

// revoke repeats the revocation until a member confirms it.
func (x *issuedCredential) revoke(c *Cluster, node int) {
	x.revoking.Store(true)
	for ; !c.log.failed(); node++ {
		if c.confirms(node, func(p *process) error { return p.credentials.Revoke(context.Background(), x.Ref) }) {
			x.revokedAt.Store(new(time.Now()))
			return
		}
		time.Sleep(time.Second)
	}
}

// wire gives a process its credential store and, unless it is a witness, the clients.
func (cs *credentials) wire(c *Cluster, p *process, witness bool, log *slog.Logger) {
	if !witness {
		p.runClients = func(ctx context.Context) error { return cs.runClients(ctx, c, p) }
	}
	p.credentials = credential.New(p.node, credential.Options{
		Entries: p.queue.Entries(), Now: p.queue.Now, FormatVersion: func() int { return p.node.Map().FormatVersion },
		HasEntry: func(application string) bool { return application == stableApplication || !cs.entryRemoved.Load() },
		Peers:    func() ([]string, bool) { return p.node.LivePeers(), true }, Call: p.node.Call,
		IsCoordinator: func() bool {
			_, isLeader := p.node.Term(1)
			return isLeader
		},
		OnRevoked: func(context.Context, credential.Ref, string, error) {}, Log: log,
	})
}

// runClients runs the store of a process that has just started, and presents every secret to it until ctx ends.
func (cs *credentials) runClients(ctx context.Context, c *Cluster, p *process) error {
	var upkeep sync.WaitGroup
	defer upkeep.Wait()
	upkeep.Go(func() { _ = p.credentials.Run(ctx) })
	startedAt := time.Now()
	refused := map[*issuedCredential]bool{} // since its revocation was confirmed
	for ctx.Err() == nil && !cs.finished.Load() {
		cs.mu.Lock()
		all := slices.Clone(cs.all)
		cs.mu.Unlock()
		for _, x := range all {
			revokedAt := x.revokedAt.Load()
			triedAt := time.Now()
			err := p.credentials.Verify(ctx, x.secret)
			if ctx.Err() != nil || cs.finished.Load() {
				return nil
			}
			isInvalid := errors.Is(err, credential.ErrInvalid)
			// With more members than replicas, a node relies on what it knows of a shard that has lost its quorum.
			m := p.node.Map()
			mustKnow := revokedAt != nil && (startedAt.After(*revokedAt) || (triedAt.Sub(*revokedAt) > revocationTime && len(m.Members) <= m.Replication))
			switch {
			case err == nil && mustKnow, refused[x] && (err == nil || errors.Is(err, credential.ErrUnconfirmed)):
				c.log.complain("REVOKED CREDENTIAL WORKS: %s has accepted %s, which was revoked at %v (%v)", p.node.Name(), x.ID, revokedAt, err)
			case isInvalid && !x.revoking.Load() && x.Application == stableApplication && x.shards == len(m.Shards):
				c.log.complain("VALID CREDENTIAL DENIED: %s has denied %s: %v", p.node.Name(), x.ID, err)
			case isInvalid && revokedAt != nil:
				refused[x] = true
			case err == nil:
				p.credentials.RecordUse(x.Ref, sinks["sink1"])
			}
		}
		select {
		case <-ctx.Done():
		case <-time.After(500 * time.Millisecond):
		}
	}
	<-ctx.Done()
	return nil
}

// A node that was down during a revocation and an addition returns alone. It neither confirms nor denies a credential,
// and has the others for its fallback queue. Then all nodes lose power right after a revocation.
func TestRevokedCredentialNeverWorksAgain(t *testing.T) {
	t.Parallel()
	log := newRunLog(t)
	inVirtualTime(t, log, func(t *testing.T) {
		log.begin()
		defer log.report(t)
		runLoad(t, layout{nodes: 3}, 1, log, func(c *Cluster, _ *sink, in *load) {
			in.paused.Store(true)
			c.awaitStable()
			add := func(application string) (issued *issuedCredential) {
				c.await("a credential", func() error {
					issued = c.credentials.add(c, application, 0)
					return errorUnless(issued != nil, "it was not added")
				})
				return issued
			}
			expect := func(node string, x *issuedCredential, want error) {
				if log.failed() {
					return
				}
				err := c.process(node).credentials.Verify(context.Background(), x.secret)
				if !errors.Is(err, want) {
					log.complain("WRONG VERDICT: %s has returned %v for %s, want %v", node, err, x.ID, want)
				}
			}
			kept, missed, last := add(stableApplication), add(stableApplication), add(rolledBackApplication)
			if log.failed() {
				return
			}
			c.down("n3")
			c.awaitLeaders()
			missed.revoke(c, 0)
			newer := add(stableApplication)
			c.down("n1", "n2")
			c.up("n3")
			c.pass(20*time.Second, 21*time.Second)
			expect("n3", kept, credential.ErrUnconfirmed)
			expect("n3", missed, credential.ErrUnknown)
			expect("n3", newer, credential.ErrUnknown)

			c.up("n1", "n2")
			c.awaitStable()
			c.credentials.entryRemoved.Store(true)
			c.pass(6*time.Second, 7*time.Second)
			last.revoke(c, 0)
			c.down(c.names...)
			c.credentials.entryRemoved.Store(false)
			c.up("n2")
			expect("n2", last, credential.ErrInvalid)
			c.up("n1", "n3")
			c.awaitStable()
			c.pass(6*time.Second, 7*time.Second)
			for _, name := range c.names {
				expect(name, kept, nil)
				expect(name, newer, nil)
				expect(name, missed, credential.ErrInvalid)
				expect(name, last, credential.ErrInvalid)
			}
		})
	})
}
