package api

import "testing"

func TestZoneLossIsDescribed(t *testing.T) {
	some, all := []uint16{1, 2}, []uint16{1, 2, 3}
	for want, z := range map[string]Zone{
		"mail keeps flowing": {},
		"no shard has a quorum, so no mail is accepted or delivered":                                             {Stopped: all},
		"2 of 3 shards have no quorum; their queued mail is delayed, and the other shards accept new mail":       {Stopped: some},
		"2 of 3 shards have no quorum, and the others accept no new mail because it must be stored in two zones": {Stopped: some, Rejecting: []uint16{3}},
		"queued mail is delivered, but no new mail is accepted because it must be stored in two zones":           {Rejecting: all},
		"mail keeps flowing, but 2 of 3 shards accept no new mail because it must be stored in two zones":        {Rejecting: some},
	} {
		if got := z.LossImpact(3); got != want {
			t.Errorf("%+v.Without(3) = %q, want %q", z, got, want)
		}
	}
}
