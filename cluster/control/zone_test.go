package control_test

import (
	"strings"
	"testing"

	"quorumta/cluster/control"
)

// The map tracks each member's zone, but omits it in format versions that older binaries must read.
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
	self.Zone, self.MaxFormatVersion = "fra", 6
	old := threeMemberMap(t, 6)
	if old.NeedsAnnouncement(self) {
		t.Error("NeedsAnnouncement() = true for a zone at format version 6, want false")
	}
	first := control.Bootstrap([]control.Member{self, {Name: "n2", MaxFormatVersion: 6}}, 3, 2)
	if text := string(first.Encode()); strings.Contains(text, "fra") {
		t.Errorf("Bootstrap() at format version 6 = %s, want no zone", text)
	}
}
