package suspension

import (
	"context"
	"regexp"
	"testing"
	"time"

	"quorumta/delivery/limit"
	"quorumta/delivery/route"
	"quorumta/delivery/site"
	"quorumta/mail"
)

func TestHeedStopsAtFirstOperatorPattern(t *testing.T) {
	rule := &limit.Rule{Name: "r", Patterns: []limit.Pattern{
		{Match: regexp.MustCompile("first"), For: time.Hour, Connections: 1},
		{Match: regexp.MustCompile("second"), For: time.Hour, Suspend: true},
	}}
	sites := site.New(site.Options{})
	sites.SetRules(func(limit.Destination) (_, _ *limit.Rule) { return rule, nil })
	s := sites.Site(route.Target{Key: "x", Hosts: []route.Host{{Name: "x"}}})
	published := 0
	w := NewWatcher(Options{Now: time.Now, Spawn: func(func(context.Context)) { published++ }})
	w.Heed(s, mail.Reply{}, mail.Reply{Code: 450, Text: "other"}, mail.Reply{Code: 450, Text: "first"}, mail.Reply{Code: 450, Text: "second"})
	if published != 1 {
		t.Errorf("Heed() published %d lessons, want 1", published)
	}
	w.Heed(nil, mail.Reply{}) // a leading zero reply is skipped before the destination is consulted
}
