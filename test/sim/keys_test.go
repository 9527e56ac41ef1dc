package sim_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"quorumta/cluster/control"
	"quorumta/internal/encryption"
)

// encryptionStart says when the nodes of a run get their first key.
type encryptionStart string

const (
	neverEncrypted   encryptionStart = ""
	encryptedLater   encryptionStart = "among the faults"
	encryptedAtFirst encryptionStart = "before the first start"
)

// keyFile is a machine's key file. It is not on the data disk, so it survives a rollback.
type keyFile struct {
	ring atomic.Pointer[encryption.Ring]
}

// Ring implements cluster.KeySource.
func (f *keyFile) Ring() *encryption.Ring { return f.ring.Load() }

// Configured implements cluster.KeySource.
func (f *keyFile) Configured() bool { return f.Ring() != nil }

func (*keyFile) MemoryOnly() []encryption.KeyID { return nil }

// Err implements cluster.KeySource.
func (f *keyFile) Err() error { return nil }

// keyAdmin turns encryption on and rotates keys while other faults, membership changes and incidents occur (PROTOCOL
// 67). It updates one machine at a time, so new machines start without keys. It sometimes leaves a machine with a
// wrong key or without an old one, and it destroys a key as soon as the cluster calls it unused.
//
// The Cluster's owner calls its methods. Those of a nil *keyAdmin do nothing.
type keyAdmin struct {
	random *rand.Rand
	// lines has the keys that the machines should have, and archive all that were ever generated.
	lines, archive []string
	wrong          *encryption.Ring
	// nextRotation, nextUpdate and nextMistake are when each is due. The mistake on victim lasts until mistakeEnd.
	nextRotation, nextUpdate, nextMistake, mistakeEnd time.Time
	victim                                            string
	keepsAll, stopped                                 bool
	activated                                         map[encryption.KeyID]bool
	// secret is set once the item has been stored, which is usually before encryption is on.
	secret atomic.Bool
}

// The item that a keyAdmin stores.
const secretName, secretText = "sim/secret", "the password is swordfish"

// newKeyAdmin returns the keyAdmin for a run, or nil if it does not use encryption.
func newKeyAdmin(start encryptionStart, seed uint64) *keyAdmin {
	if start == neverEncrypted {
		return nil
	}
	a := &keyAdmin{random: rand.New(rand.NewPCG(seed, 67)), wrong: ringOf([]string{encryption.GenerateKey()}), activated: map[encryption.KeyID]bool{}}
	a.nextRotation, a.nextMistake = a.after(6*time.Second, 15*time.Second), a.after(15*time.Second, 30*time.Second)
	if start == encryptedAtFirst {
		a.addKey()
	}
	return a
}

// ringOf returns the ring with the given keys, or nil if there are none.
func ringOf(lines []string) *encryption.Ring {
	ring, _ := encryption.ParseRing([]byte(strings.Join(lines, "\n")))
	return ring
}

// after returns a random time between least and most from now.
func (a *keyAdmin) after(least, most time.Duration) time.Time {
	return time.Now().Add(between(a.random, least, most))
}

// addKey generates the next key, which no machine has yet.
func (a *keyAdmin) addKey() {
	line := encryption.GenerateKey()
	a.lines, a.archive = append(a.lines, line), append(a.archive, line)
}

// install gives all machines the current keys.
func (a *keyAdmin) install(c *Cluster) {
	if a == nil {
		return
	}
	for _, m := range c.machines {
		m.keys.ring.Store(ringOf(a.lines))
	}
}

// advance takes the steps that are due, and checks the invariants of the keys.
func (a *keyAdmin) advance(c *Cluster) {
	now := time.Now()
	if a == nil || now.Before(a.nextUpdate) {
		return
	}
	a.nextUpdate = a.after(200*time.Millisecond, time.Second)
	active := c.newestMap().ActiveKey
	if active == a.wrong.Newest().ID() {
		c.log.complain("WRONG KEY: %s has become active", active)
	}
	if active != 0 && !a.activated[active] {
		a.activated[active] = true
		c.log.logf("key %s is active", active)
	}
	if a.stopped {
		a.install(c) // the operator may still be adding a machine
		return
	}
	if now.After(a.nextRotation) && active == ringOf(a.lines).Newest().ID() {
		a.nextRotation = a.after(15*time.Second, 35*time.Second)
		a.addKey()
		c.log.logf("generate key %s", ringOf(a.lines).Newest().ID())
	}
	if now.After(a.mistakeEnd) {
		a.victim = ""
	}
	if now.After(a.nextMistake) && active != 0 {
		a.makeMistake(c)
	}
	a.storeSecret(c)
	a.destroyUnused(c)
	want := ringOf(a.lines)
	for _, name := range c.fullMembers() {
		if f := &c.machines[name].keys; name != a.victim && !slices.Equal(f.Ring().IDs(), want.IDs()) {
			c.log.logf("%s gets the keys %v", name, want.IDs())
			f.ring.Store(want)
			break
		}
	}
}

// makeMistake leaves a shard's leader with a wrong key, no keys, or only the newest one for a while.
func (a *keyAdmin) makeMistake(c *Cluster) {
	a.victim = c.Leader(c.shard(a.random.IntN(maxMembers)))
	a.mistakeEnd, a.nextMistake = a.after(2*time.Second, 10*time.Second), a.after(15*time.Second, 40*time.Second)
	ring := []*encryption.Ring{a.wrong, nil, ringOf(a.lines[len(a.lines)-1:])}[a.random.IntN(3)]
	c.log.logf("%s has only the keys %v until %s", a.victim, ring.IDs(), c.log.clock(a.mistakeEnd))
	c.machines[a.victim].keys.ring.Store(ring)
}

// healthyProcess returns the process of a random full member whose disk responds, or nil.
func (a *keyAdmin) healthyProcess(c *Cluster) *process {
	full := c.fullMembers()
	name := full[a.random.IntN(len(full))]
	if disk := c.machines[name].disk; disk.IsHung() || disk.HasSpaceLimit() || !c.process(name).isReady() {
		return nil
	}
	return c.process(name)
}

// storeSecret makes one attempt to store the secret, unless the cluster has it.
func (a *keyAdmin) storeSecret(c *Cluster) {
	p := a.healthyProcess(c)
	if p == nil || p.node.Map().NewestItem(secretName).Number != 0 || !p.gate.enter() {
		return
	}
	go func() {
		defer p.gate.inside.Done()
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		if p.node.StoreItem(ctx, control.Item{Name: secretName}, []byte(secretText), 0, 1) == nil && !p.dead.Load() {
			a.secret.Store(true)
		}
	}()
}

// destroyUnused deletes the keys that a random node's status calls unused. If one was still needed, mail stays in
// the queue permanently.
func (a *keyAdmin) destroyUnused(c *Cluster) {
	p := a.healthyProcess(c)
	if p == nil || a.keepsAll {
		return
	}
	for _, id := range p.node.Encryption().Unused {
		if i := slices.Index(ringOf(a.lines).IDs(), id); i >= 0 {
			c.log.logf("destroy key %s, as %s advises", id, p.node.Name())
			a.lines = slices.Delete(a.lines, i, i+1)
		}
	}
}

// bringBackOldKeys does what the manual requires when the whole cluster returns to older data.
func (a *keyAdmin) bringBackOldKeys() {
	if a != nil {
		a.lines, a.keepsAll = slices.Clone(a.archive), true
	}
}

// stop ends the rotations and mistakes, and gives all machines their keys.
func (a *keyAdmin) stop(c *Cluster) {
	if a != nil {
		a.stopped = true
		a.install(c)
	}
}

// check expects a healthy cluster with an empty queue. The newest key must then become the only one in use.
func (a *keyAdmin) check(c *Cluster) {
	if a == nil || c.log.failed() {
		return
	}
	if len(a.lines) == 0 { // the run was too short
		return
	}
	newest, node := ringOf(a.lines).Newest().ID(), c.process(c.fullMembers()[0]).node
	settled := c.await("the old keys to be retired", func() error {
		if e := node.Encryption(); e.Active != newest || len(e.Keys) != 1 || e.Unencrypted.Secrets > 0 {
			return fmt.Errorf("the keys are %+v, want only %s", e, newest)
		}
		return nil
	})
	if !settled || !a.secret.Load() {
		return
	}
	x := node.Map().NewestItem(secretName)
	if text, err := node.Content(context.Background(), x); err != nil || string(text) != secretText || x.Key != newest {
		c.log.complain("LOST SECRET: it is %q under key %s, want it under %s: %v", text, x.Key, newest, err)
	}
	c.t.Logf("%d keys were generated, %d were active, %d were destroyed", len(a.archive), len(a.activated), len(a.archive)-len(a.lines))
}

// noteKeys records whether a message is submitted while the nodes use different keys, or another one than for its
// earlier submission. It is not deduplicated then. It may be called from any goroutine.
func (c *Cluster) noteKeys(l *testMessage) {
	c.mu.Lock()
	names := c.names
	c.mu.Unlock()
	for _, name := range names {
		if p := c.process(name); p != nil && !slices.Contains(l.activeKeys, p.node.Map().ActiveKey) {
			l.activeKeys = append(l.activeKeys, p.node.Map().ActiveKey)
		}
	}
	l.keyless = l.keyless || c.keys != nil && len(l.activeKeys) > 1
}
