package control_test

import (
	"testing"

	"quorumta/cluster/control"
)

// The map tracks each member's zone.
func TestMapTracksMemberZones(t *testing.T) {
	self := control.Member{Name: "n1", Incarnation: "i-n1", Address: "n1:1", MaxFormatVersion: 7, Zone: "fra"}
	m := threeMemberMap(t, 7)
	for _, zone := range []string{"fra", "ber", ""} {
		if self.Zone = zone; !m.NeedsAnnouncement(self) {
			t.Fatalf("NeedsAnnouncement() = false for the new zone %q, want true", zone)
		}
		events, err := m.Announce(self)
		m = applyDecision(t, m, events, err)
		if x, _ := m.Member("n1"); x.Zone != zone || m.NeedsAnnouncement(self) {
			t.Errorf("member after Announce() = %+v, want zone %q", x, zone)
		}
	}
}
