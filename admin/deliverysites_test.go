package admin

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"quorumta/delivery/route"
	"quorumta/delivery/site"
	"quorumta/delivery/suspension"
	"quorumta/queue/event"
)

func TestOnlyNotableSitesAreExamined(t *testing.T) {
	set := site.New(site.Options{})
	add := func(key string, named, failing bool) {
		s := set.Site(route.Target{Key: key, Configured: named, Hosts: []route.Host{{Name: key}}}, site.Origin{})
		if failing {
			s.RecordConnectionFailure(site.Failure{Kind: event.ErrorRefused, Host: key})
		}
	}
	for i := range 2000 {
		add(fmt.Sprintf("mx%04d", i), false, true)
	}
	add("a-stale", false, true)
	add("a-suspended", false, true)
	add("a-working", false, false)
	add("asked", false, false)
	add("smarthost", true, false)
	examined := 0
	l := &destinationLister{
		all: set.All(), waiting: map[string]int{"mx1999": 7},
		isStale: func(s *site.Site) bool {
			examined++
			return s.Key() == "a-stale"
		},
		isSuspended: func(s suspension.Site) bool {
			key, _ := s.Names()
			return strings.HasSuffix(key, "suspended")
		},
	}
	var keys []string
	for _, x := range l.listNotable([]string{"asked", "mx1500", "unknown"}, 3) {
		keys = append(keys, x.Key)
	}
	if want := []string{"asked", "mx0000", "mx0001", "mx1500", "mx1999", "smarthost"}; !slices.Equal(keys, want) || examined != len(want)+1 {
		t.Errorf("listNotable() = %v after examining %d, want %v after examining only these and the stale one", keys, examined, want)
	}
	if got := len(l.listNotable(nil, 5000)); got != 2002 {
		t.Errorf("listNotable() returns %d destinations under a high limit, want the failing ones, the suspended one and the smarthost", got)
	}
}
