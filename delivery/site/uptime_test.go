package site

import (
	"fmt"
	"net"
	"runtime"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"quorumta/delivery/egress"
	"quorumta/delivery/limit"
	"quorumta/delivery/route"
	"quorumta/policy"
	"quorumta/policy/providers"
	"quorumta/queue/event"
	"quorumta/queue/permits"
)

// limitAll applies rule to all destinations of set.
func limitAll(set *Set, rule limit.Rule) {
	set.SetRules(func(limit.Destination) (site, address *limit.Rule) { return &rule, nil })
}

func TestIdleSiteKeepsNoReplacedConfiguration(t *testing.T) {
	set := newSet(&network{})
	condition, text := new(policy.Condition), new(policy.Text)
	profiles, _ := providers.New(providers.Settings{})
	oldCondition, oldText, oldProfiles := weak.Make(condition), weak.Make(text), weak.Make(profiles)
	set.SetProviderProfiles(profiles)
	set.SetRules(func(limit.Destination) (site, address *limit.Rule) {
		runtime.KeepAlive(condition)
		return &limit.Rule{Connections: 1}, nil
	})
	settings := &egress.Settings{Helo: text, Logins: []egress.Login{{If: condition}}}
	set.Site(route.Target{Key: "idle", Egress: &egress.Config{Settings: settings, Login: &settings.Logins[0]}}, Origin{})
	set.SetRules(nil)
	set.SetProviderProfiles(providers.Default())
	runtime.GC()
	if oldCondition.Value() != nil || oldText.Value() != nil || oldProfiles.Value() != nil {
		t.Errorf("still in memory: condition %p, expression %p, profiles %p", oldCondition.Value(), oldText.Value(), oldProfiles.Value())
	}
	runtime.KeepAlive(set)
}

func TestEvictionKeepsWaitingMailAndRateWindows(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		set := newSet(&network{})
		limitAll(set, limit.Rule{MessagesPerHour: 1})
		used := set.Site(route.Target{Key: "used"}, Origin{})
		used.AcquireSlot()
		used.ReserveRate(1, 0)
		used.ReleaseSlot()
		for i := range maxSites + 10 {
			set.Site(route.Target{Key: fmt.Sprint(i)}, Origin{}).SetDemand(permits.Demand{Waiting: true})
		}
		if len(set.sites) != maxSites+10 {
			t.Errorf("%d destinations, want the %d with waiting mail", len(set.sites), maxSites+10)
		}
		for _, s := range set.All() {
			s.SetDemand(permits.Demand{})
		}
		time.Sleep(evictionInterval)
		if set.Site(route.Target{Key: "used"}, Origin{}).AcquireSlot() {
			t.Error("the eviction has reset a rate limit")
		}
		if len(set.sites) != 1 || len(set.limiters) != 1 {
			t.Errorf("%d destinations and %d limiters remain, want one of each", len(set.sites), len(set.limiters))
		}
	})
}

// watchedPermit counts the requests for a share.
type watchedPermit struct {
	*permits.Permit
	requests int
}

func (p *watchedPermit) RateShare() (float64, int) {
	p.requests++
	return p.Permit.RateShare()
}

func TestStatusAsksForNoShare(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &watchedPermit{Permit: permits.New(permits.Options{Now: time.Now}).Permit("site", 0)}
		set := New(Options{Permit: func(string, int) Permit { return p }})
		limitAll(set, limit.Rule{MessagesPerMinute: 60})
		s := set.Site(route.Target{Key: "site"}, Origin{})
		if !s.Status().Shared || p.requests != 0 {
			t.Errorf("Status() has made %d requests", p.requests)
		}
		if s.Readiness() != NoShare || p.requests == 0 {
			t.Error("the choice of an upstream has made no request")
		}
	})
}

func TestSuccessfulTrialEndsOnlyTheOutageThatItDisproves(t *testing.T) {
	for _, name := range []string{"unreachable", "login omitted", "breaks off transactions", "other destination"} {
		synctest.Test(t, func(t *testing.T) {
			set := newSet(&network{hosts: map[string]func(net.Conn){"192.0.2.1": healthy()}})
			tried := target(route.TLSOff, host("a", "192.0.2.1", 0))
			failing := tried
			switch name {
			case "login omitted":
				failing.Egress = &egress.Config{Settings: &egress.Settings{}, Login: &egress.Login{User: "relay"}}
			case "other destination":
				failing.Key += " from=192.0.2.9"
			}
			s := set.Site(failing, Origin{})
			s.SetBroken(name == "breaks off transactions")
			s.RecordConnectionFailure(Failure{Kind: event.ErrorLost})
			conn, failure := set.NewDiagnostic(tried).Connect(t.Context(), nil, limit.Purpose{})
			if failure != nil {
				t.Fatal(failure)
			}
			conn.Close(t.Context())
			if _, ongoing := s.FailingSince(); ongoing != (name != "unreachable") {
				t.Errorf("%s: FailingSince() reports %t", name, ongoing)
			}
		})
	}
}
