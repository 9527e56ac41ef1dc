package clustercmd

import (
	"slices"
	"strings"
	"testing"

	"quorumta/admin/api"
)

func TestChangeIsJudgedOnlyOnTheHopsThatItAltered(t *testing.T) {
	const (
		hop     = "smtp.isp.example:587"
		refused = "connection: connection refused"
		denied  = "login: 535 wrong password"
	)
	status := func(failure string, alterations *api.HopAlterations) *api.Status {
		s := &api.Status{}
		s.Nodes = slices.Grow(s.Nodes, 1)[:1]
		s.Nodes[0].Configuration = &api.Configuration{HopAlterations: alterations}
		if failure != "" {
			s.Nodes[0].Configuration.FailingHops = map[string]string{hop: failure}
		}
		return s
	}
	alteredIn := func(revision uint64) *api.HopAlterations {
		return &api.HopAlterations{Revision: 5, Failing: map[string]uint64{hop: revision}}
	}
	earlier := &api.HopAlterations{Revision: 4}
	for name, c := range map[string]struct {
		before, after  *api.Status
		broken, awaits bool
	}{
		"altered":                {status("", earlier), status(denied, alteredIn(5)), true, false},
		"another wrong password": {status(denied, earlier), status(denied, alteredIn(5)), true, false},
		"unrelated outage":       {status("", earlier), status(refused, alteredIn(4)), false, false},
		"altered while down":     {status(refused, earlier), status(refused, alteredIn(5)), false, false},
		"node has returned":      {&api.Status{}, status(refused, alteredIn(1)), false, false},
		"older node":             {status("", nil), status(denied, nil), false, false},
		"unchecked":              {status("", earlier), status(refused, &api.HopAlterations{Revision: 5, Unchecked: 5}), false, true},
	} {
		got := newHopReport(c.before, c.after, false)
		if got.broken != c.broken || got.awaitsAltered != c.awaits || !strings.Contains(strings.Join(got.notes, "\n"), hop+" FAILS") {
			t.Errorf("%s: report = %+v, want the failure, broken: %t, awaits: %t", name, got, c.broken, c.awaits)
		}
	}
}
