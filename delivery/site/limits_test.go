package site

import (
	"context"
	"net"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/delivery/egress"
	"quorumta/delivery/limit"
	"quorumta/delivery/route"
	"quorumta/queue/permits"
	"quorumta/security/tlspolicy"
)

// permit is a Permit with a fixed number of connections and a fixed share of the rates.
type permit struct {
	connections, active int
	share               float64
	satisfied           bool
}

func (p *permit) MayOpenConnection(active, _ int) bool {
	if active >= p.connections {
		return false
	}
	p.active = active + 1
	return true
}
func (p *permit) Covers(active int) bool { return active <= p.connections }

func (*permit) SetDemand(permits.Demand) {}
func (*permit) IsContended() bool        { return false }

func (p *permit) CurrentGrant() (permits.Grant, time.Time) {
	share, nodes := p.RateShare()
	return permits.Grant{Share: share, Nodes: nodes}, time.Time{}
}

func (p *permit) ConnectionClosed(active int, satisfied bool) {
	p.active, p.satisfied = active, p.satisfied || satisfied
}
func (p *permit) RateShare() (share float64, n int) { return p.share, 3 }

// A destination without a rule is unaffected.
func TestRulesAndPermitsLimitSites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &network{hosts: map[string]func(net.Conn){"192.0.2.1": healthy()}}
		cluster := &permit{connections: 2, share: 0.5}
		set := New(Options{Dial: n.dial, Permit: func(key string, connections int) Permit {
			if key != "site/big" || connections != 10 {
				t.Errorf("Permit(%s, %d) was called, want site/big and 10", key, connections)
			}
			return cluster
		}})
		var queried []limit.Destination
		rule := &limit.Rule{Name: "big", Connections: 10, PerNode: 3, MessagesPerMinute: 60, MessagesPerConnection: 7, RecipientsPerMessage: 8}
		set.SetRules(func(p limit.Destination) (site, address *limit.Rule) {
			queried = append(queried, p)
			if p.Key == "big" {
				return rule, nil
			}
			return nil, nil
		})
		reach := func(key string) *Site {
			dest := target(route.TLSOff, host("a", "192.0.2.1", 0))
			dest.Key = key
			return set.Site(dest, Origin{Router: "internet", Domain: key + ".example"})
		}
		other := reach("other")
		for range 5 {
			if !other.AcquireSlot() {
				t.Fatal("AcquireSlot() = false for a destination without a rule")
			}
		}
		if wait, ok := other.ReserveRate(1000, 0); wait != 0 || !ok || other.MaxMessages(100) != 100 || other.MaxRecipients(100) != 100 {
			t.Error("a destination without a rule is limited")
		}
		s := reach("big")
		reach("big")
		if len(queried) != 2 || queried[1].Domain != "big.example" || queried[1].Router != "internet" || queried[1].Hosts[0] != "a" {
			t.Errorf("rules were queried for %+v, want once per destination with its router, domain and hosts", queried)
		}
		if one, two, three := s.AcquireSlot(), s.AcquireSlot(), s.AcquireSlot(); !one || !two || three || cluster.active != 2 {
			t.Errorf("the permit has %d active connections, want exactly 2 granted", cluster.active)
		}
		if s.ClearDemand(); !cluster.satisfied || cluster.active != 2 {
			t.Errorf("after Sated: sated = %t with %d connections, want true and 2", cluster.satisfied, cluster.active)
		}
		if s.IdleTimeout(time.Minute) != contendedIdleTimeout || s.IdleTimeout(0) != 0 || other.IdleTimeout(time.Minute) != time.Minute {
			t.Error("IdleTimeout() must shorten the idle time only for a destination with scarce connections")
		}
		if s.MaxMessages(100) != 7 || s.MaxMessages(5) != 5 || s.MaxRecipients(100) != 8 {
			t.Error("MaxMessages() or MaxRecipients() ignores the rule's limit")
		}
		// The node has half of 60 per minute, with a small burst.
		sent, start := 0, time.Now()
		for time.Since(start) < 2*time.Minute {
			wait, ok := s.ReserveRate(1, 2*time.Second)
			if !ok {
				time.Sleep(time.Second)
				continue
			}
			time.Sleep(wait)
			sent++
		}
		if sent < 54 || sent > 62 {
			t.Errorf("sent %d messages in two minutes, want 54 to 62", sent)
		}
		// The cluster revokes a connection.
		cluster.connections = 1
		if _, ok := s.ReserveRate(1, time.Hour); ok {
			t.Error("ReserveRate() succeeded on a connection beyond the permit")
		}
		s.ReleaseSlot()
		if cluster.active != 1 {
			t.Errorf("the permit has %d active connections after End, want 1", cluster.active)
		}
		// Removing the rules lifts the limits.
		set.SetRules(nil)
		reach("big")
		if wait, ok := s.ReserveRate(1, 0); wait != 0 || !ok {
			t.Error("ReserveRate() is still limited after the rules were removed")
		}
	})
}

// Destinations share a source address's limit, and source addresses share a destination's.
func TestSourceAddressAndSiteLimitsAreShared(t *testing.T) {
	set := New(Options{Permit: func(string, int) Permit { return &permit{connections: 100, share: 1} }})
	set.SetRules(func(p limit.Destination) (site, address *limit.Rule) {
		return &limit.Rule{Connections: 3}, &limit.Rule{PerNode: 2}
	})
	reach := func(key, from string) *Site {
		w := &egress.Config{Key: " from=" + from, Source4: netip.MustParseAddr(from)}
		return set.Site(route.Target{Key: key + w.Key, Egress: w}, Origin{})
	}
	a1, b1, a2 := reach("a", "192.0.2.1"), reach("b", "192.0.2.1"), reach("a", "192.0.2.2")
	if !a1.AcquireSlot() || !b1.AcquireSlot() || b1.AcquireSlot() || a1.AcquireSlot() {
		t.Error("want exactly 2 connections from one source address")
	}
	if one, two, three := a2.AcquireSlot(), a2.AcquireSlot(), a2.AcquireSlot(); !one || !two || three {
		t.Error("want 2 more connections from a second address, and no third")
	}
	a1.ReleaseSlot()
	if !b1.AcquireSlot() || a2.AcquireSlot() {
		t.Error("a released connection must go to the destination that has capacity")
	}
}

func TestLimitIsSharedAcrossTLSPolicies(t *testing.T) {
	set := New(Options{})
	rule := &limit.Rule{Name: "big", PerNode: 3}
	set.SetRules(func(p limit.Destination) (site, address *limit.Rule) {
		if p.Key != "big" {
			t.Errorf("rules were queried for %q, want big", p.Key)
		}
		return rule, nil
	})
	started := 0
	for _, sender := range []tlspolicy.Sender{tlspolicy.NoRequirement, tlspolicy.TLSOptional, tlspolicy.RequireTLS} {
		dest := target(route.TLSTry, host("a", "192.0.2.1", 0))
		dest.Policy = new(tlspolicy.Checker).Policy(t.Context(), tlspolicy.Requirements{Mode: tlspolicy.Try, Sender: sender})
		dest.Key = "big" + dest.Policy.KeySuffix([]string{"a"})
		s := set.Site(dest, Origin{})
		for s.AcquireSlot() {
			started++
		}
	}
	if started != 3 {
		t.Errorf("%d connections, want 3", started)
	}
}

func TestCanceledAwaitReleasesItsReservation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		set := New(Options{})
		set.SetRules(func(limit.Destination) (site, address *limit.Rule) { return &limit.Rule{MessagesPerMinute: 10}, nil })
		s := set.Site(target(route.TLSOff, host("a", "192.0.2.1", 0)), Origin{})
		s.ReserveRate(1, time.Hour)
		before := s.Status().Used[0].Wait
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if s.AwaitRate(ctx, 1, time.Hour) {
			t.Fatal("AwaitRate() = true with a canceled context")
		}
		if after := s.Status().Used[0].Wait; after != before {
			t.Errorf("the next message waits %v, want %v as before", after, before)
		}
	})
}
