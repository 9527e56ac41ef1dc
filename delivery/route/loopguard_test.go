package route

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func tcp(s string) net.Addr { return net.TCPAddrFromAddrPort(netip.MustParseAddrPort(s)) }

func TestWhoseFindsListenersOfAllMembers(t *testing.T) {
	down := false
	far := NewLoopGuard(LoopGuardOptions{
		Name:       "n2",
		Listeners:  func() []net.Addr { return []net.Addr{tcp("0.0.0.0:25"), tcp("127.0.0.1:2525")} },
		Interfaces: func() ([]netip.Addr, error) { return []netip.Addr{netip.MustParseAddr("10.0.0.2")}, nil },
	})
	p := NewLoopGuard(LoopGuardOptions{
		Name:      "n1",
		Listeners: func() []net.Addr { return []net.Addr{tcp("[::]:25"), tcp("10.0.0.1:587")} },
		Interfaces: func() ([]netip.Addr, error) {
			return []netip.Addr{netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr("fe80::1%eth0")}, nil
		},
		IsLocalAddr: netip.MustParsePrefix("198.51.100.0/24").Contains, // by a route
		Members: func() map[string]string {
			return map[string]string{"n1": "10.0.0.1:7900", "n2": "10.0.0.2:7900"}
		},
		QueryMember: func(context.Context, string) ([]netip.AddrPort, error) {
			if down {
				return nil, errors.New("down")
			}
			return far.LocalAddresses()
		},
	})
	if _, ok := p.MemberAt(netip.MustParseAddrPort("10.0.0.1:25")); ok {
		t.Error("MemberAt() found a listener before the first refresh")
	}
	for _, down = range []bool{false, true} { // a member's last response is kept while it is down
		if !p.refresh(t.Context()) {
			t.Error("refresh() = false, want all members known")
		}
		for at, want := range map[string]string{
			"10.0.0.1:25": "n1", "127.0.0.1:25": "n1", "127.0.0.2:25": "n1", "[::1]:25": "n1", "[::ffff:10.0.0.1]:25": "n1",
			"10.0.0.1:587": "n1", "127.0.0.1:587": "", "10.0.0.1:26": "",
			"0.0.0.0:25": "n1", "[::]:25": "n1", "[::ffff:127.0.0.9]:25": "n1", "[::ffff:0.0.0.0]:25": "n1",
			"0.0.0.0:587": "", "0.0.0.0:26": "", "[fe80::1%eth0]:25": "n1", "[2001:db8::1]:25": "",
			"[64:ff9b::10.0.0.1]:25": "n1", "[64:ff9b::10.0.0.2]:25": "n2", "[64:ff9b::10.0.0.3]:25": "", "[2002:a00:1::1]:25": "n1",
			"198.51.100.7:25": "n1", "198.51.100.7:587": "",
			"10.0.0.2:25": "n2", "127.0.0.1:2525": "", "10.0.0.3:25": "",
		} {
			if got, ok := p.MemberAt(netip.MustParseAddrPort(at)); got != want || ok != (want != "") {
				t.Errorf("%s is a listener of %q, want %q", at, got, want)
			}
		}
	}
}

func TestRemovedMemberIsNoLoopBeforeTheNextRefresh(t *testing.T) {
	former := netip.MustParseAddrPort("10.0.0.2:25")
	members := map[string]string{"n1": "10.0.0.1:7900", "n2": "10.0.0.2:7900"}
	g := NewLoopGuard(LoopGuardOptions{
		Name:        "n1",
		Listeners:   func() []net.Addr { return nil },
		Members:     func() map[string]string { return members },
		QueryMember: func(context.Context, string) ([]netip.AddrPort, error) { return []netip.AddrPort{former}, nil },
	})
	g.refresh(t.Context())
	if member, _ := g.MemberAt(former); member != "n2" {
		t.Fatalf("MemberAt() = %q, want n2", member)
	}
	delete(members, "n2")
	if member, ok := g.MemberAt(former); ok {
		t.Errorf("MemberAt() = %q after the removal, want no member", member)
	}
}

func TestMembersOnOneMachineShareLoopback(t *testing.T) {
	p := NewLoopGuard(LoopGuardOptions{
		Name:      "n1",
		Listeners: func() []net.Addr { return nil },
		Members:   func() map[string]string { return map[string]string{"n1": "127.0.0.1:7901", "n2": "127.0.0.1:7902"} },
		QueryMember: func(context.Context, string) ([]netip.AddrPort, error) {
			return []netip.AddrPort{netip.MustParseAddrPort("127.0.0.1:8002")}, nil
		},
	})
	p.refresh(t.Context())
	if got, _ := p.MemberAt(netip.MustParseAddrPort("127.0.0.1:8002")); got != "n2" {
		t.Errorf("MemberAt() = %q, want n2", got)
	}
}

func TestRunRetriesUnresponsiveMemberWithBackoff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var queried atomic.Int32
		p := NewLoopGuard(LoopGuardOptions{
			Name:      "n1",
			Listeners: func() []net.Addr { return nil },
			Members:   func() map[string]string { return map[string]string{"n1": "", "n2": ""} },
			QueryMember: func(context.Context, string) ([]netip.AddrPort, error) {
				if queried.Add(1) < 3 {
					return nil, errors.New("not yet")
				}
				return []netip.AddrPort{netip.MustParseAddrPort("10.0.0.2:25")}, nil
			},
		})
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			p.Run(ctx)
		}()
		time.Sleep(4 * time.Second) // virtual time; retries follow after 1 s and 2 s more
		if _, ok := p.MemberAt(netip.MustParseAddrPort("10.0.0.2:25")); !ok || queried.Load() != 3 {
			t.Errorf("after 4 s: listener known = %v after %d queries, want true after 3", ok, queried.Load())
		}
		time.Sleep(time.Minute)
		if queried.Load() != 5 {
			t.Errorf("got %d queries after another minute, want 5", queried.Load())
		}
		cancel()
		<-ended
	})
}

func TestIsLocalAddr(t *testing.T) {
	for addr, want := range map[string]bool{"127.0.0.1": true, "127.99.3.2": true, "240.1.2.3": false, "100::2": false} {
		if got := isLocalAddr(netip.MustParseAddr(addr)); got != want {
			t.Errorf("isLocalAddr(%s) = %t, want %t", addr, got, want)
		}
	}
}
