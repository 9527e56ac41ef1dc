package control_test

import (
	"testing"
	"time"

	"quorumta/cluster/control"
)

// applyDecision applies a decision's events, passing the change and the map through their encodings. It fails
// the test on any error.
func applyDecision(t *testing.T, m control.Map, events []control.Event, err error) control.Map {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
	change, err := control.Change{Base: m.Version, Events: events}.Encode()
	if err != nil {
		t.Fatal(err)
	}
	decoded, err := control.DecodeChange(change)
	if err != nil {
		t.Fatal(err)
	}
	next, err := m.Apply(m.Version+1, decoded)
	if err != nil {
		t.Fatalf("Apply(%s) = %v, want nil", change, err)
	}
	if next, err = control.DecodeMap(next.Encode()); err != nil {
		t.Fatal(err)
	}
	return next
}

// threeMemberMap returns a cluster of three members that support the given format version.
func threeMemberMap(t *testing.T, level int) control.Map {
	t.Helper()
	var members []control.Member
	for _, name := range []string{"n1", "n2", "n3"} {
		members = append(members, control.Member{Name: name, Incarnation: "i-" + name, Address: name + ":1", MaxFormatVersion: level})
	}
	first := control.Bootstrap(members, 3, 3)
	return applyDecision(t, control.Map{}, []control.Event{{Kind: control.Bootstrapped, Map: &first}}, nil)
}

func nobody(string) bool { return false }

// After a name is reused, its previous owner's certificate is rejected, whichever version issued it.
func TestCertificateOfFormerMemberIsRejected(t *testing.T) {
	for desc, old := range map[string]control.Certificate{
		"naming its incarnation":  {Name: "n3", Incarnation: "i-n3", Issued: 100},
		"of an older program":     {Name: "n3", Issued: 100},
		"an administrator's":      {Name: "n3", Issued: 1000, IsAdministrator: true},
		"of an incarnation to be": {Name: "n3", Incarnation: "i-n33", Issued: 1000},
	} {
		m := threeMemberMap(t, 7)
		if !old.IsAdministrator && old.Incarnation != "i-n33" && !m.Admits(old) {
			t.Errorf("%s: Admits() = false for a member, want true", desc)
		}
		m = applyDecision(t, m, []control.Event{{Kind: control.Left, Name: "n3"}}, nil)
		if m.Admits(old) {
			t.Errorf("%s: Admits() = true after removal, want false", desc)
		}
		events, err := m.Join(control.Member{
			Name: "n3", Incarnation: "new", Address: "n9:1", MaxFormatVersion: 7, CertifiedIncarnation: "new", Issued: 500,
		}, nobody)
		m = applyDecision(t, m, events, err)
		if m.Admits(old) {
			t.Errorf("%s: Admits() = true after the name was reused, want false", desc)
		}
		for _, good := range []control.Certificate{{Name: "n3", Incarnation: "new", Issued: 500}, {Name: "n3", Issued: 600}} {
			if !m.Admits(good) {
				t.Errorf("Admits(%+v) = false for the new member, want true", good)
			}
		}
	}
}

// After an upgrade, a member keeps using its certificate, and older certificates for its name are rejected.
func TestUpgradedClusterKeepsItsCertificates(t *testing.T) {
	m := threeMemberMap(t, 6)
	own := control.Member{Name: "n3", Incarnation: "i-n3", Address: "n3:1", MaxFormatVersion: 7, Issued: 300}
	m = applyDecision(t, m, []control.Event{{Kind: control.Upgraded, Count: 7}}, nil)
	if !m.NeedsAnnouncement(own) || !m.Admits(control.Certificate{Name: "n3", Issued: 300}) {
		t.Error("after the upgrade, want NeedsAnnouncement() and Admits() to be true until the certificate is recorded")
	}
	events, err := m.Announce(own)
	m = applyDecision(t, m, events, err)
	for c, want := range map[control.Certificate]bool{
		{Name: "n3", Issued: 300}: true, {Name: "n3", Issued: 301}: true, {Name: "n3", Issued: 299}: false,
		{Name: "n3", Incarnation: "i-n3"}: true, {Name: "n3", Incarnation: "other", Issued: 900}: false,
	} {
		if m.Admits(c) != want {
			t.Errorf("Admits(%+v) = %v, want %v", c, !want, want)
		}
	}
	// After a wipe it rejoins with its old certificate, which is valid until it announces a new one.
	back := control.Member{Name: "n3", Incarnation: "second", Address: "n3:1", MaxFormatVersion: 7, Issued: 300}
	events, err = m.Join(back, nobody)
	m = applyDecision(t, m, events, err)
	if !m.Admits(control.Certificate{Name: "n3", Issued: 300}) {
		t.Error("Admits() = false for the certificate used to rejoin, want true")
	}
	back.CertifiedIncarnation, back.Issued = "second", 800
	if !m.NeedsAnnouncement(back) {
		t.Error("NeedsAnnouncement() = false for a renewed certificate, want true")
	}
	events, err = m.Announce(back)
	m = applyDecision(t, m, events, err)
	if m.Admits(control.Certificate{Name: "n3", Issued: 300}) ||
		!m.Admits(control.Certificate{Name: "n3", Incarnation: "second", Issued: 800}) || m.NeedsAnnouncement(back) {
		t.Error("after the renewal, want only the new certificate admitted and nothing left to announce")
	}
}

func TestAdministratorsHaveRoles(t *testing.T) {
	now := time.Unix(10_000, 0)
	m := threeMemberMap(t, 7)
	grant := func(name string, role control.Role, hash string, token bool) {
		t.Helper()
		events, err := m.Grant(control.Access{Name: name, Role: role, Hash: []byte(hash), Token: token, Expires: 20_000}, now)
		m = applyDecision(t, m, events, err)
	}
	role := func(c control.Certificate, hash string) control.Role { return m.RoleOf(c, []byte(hash), now) }
	first, anna := control.Certificate{Name: "admin", Issued: 5_000}, control.Certificate{Name: "anna", IsAdministrator: true}
	if role(first, "x") != control.RoleAdmin || role(control.Certificate{Name: "n1"}, "x") != control.RoleAdmin {
		t.Error("RoleOf() is not admin for the first administrator or for a member")
	}
	if role(anna, "a") != "" || role(control.Certificate{Name: "mx.example"}, "x") != "" {
		t.Error("RoleOf() returned a role that was never granted")
	}
	grant("anna", control.RoleOperator, "a", false)
	grant("anna", control.RoleViewer, "t", true)
	if role(anna, "a") != control.RoleOperator || role(anna, "t") != "" || m.AccessByHash([]byte("t"), true, now).Role != control.RoleViewer {
		t.Error("RoleOf() or RoleByHash() does not match the granted roles")
	}
	if late := time.Unix(20_000, 0); m.RoleOf(anna, []byte("a"), late) != "" || m.AccessByHash([]byte("t"), true, late).Role != "" {
		t.Error("RoleOf() or RoleByHash() returned a role after its expiry")
	}
	for _, bad := range []control.Access{
		{Name: "n1", Role: control.RoleViewer, Hash: []byte("1"), Expires: 20_000}, {Name: "bob", Role: "root", Hash: []byte("1"), Expires: 20_000},
		{Name: "bob", Role: control.RoleViewer, Expires: 20_000}, {Name: "bob", Role: control.RoleViewer, Hash: []byte("1"), Expires: 10_000},
	} {
		if events, err := m.Grant(bad, now); err == nil {
			t.Errorf("Grant(%+v) = %v, want an error", bad, events)
		}
	}
	events, err := m.Revoke("Anna", "boss", now)
	m = applyDecision(t, m, events, err)
	if role(anna, "a") != "" || m.AccessByHash([]byte("t"), true, now).Role != "" {
		t.Error("RoleOf() or RoleByHash() returned a role after Revoke()")
	}
	events, err = m.Revoke("admin", "boss", now)
	m = applyDecision(t, m, events, err)
	if role(first, "x") != "" || role(control.Certificate{Name: "admin", Issued: 10_001}, "x") != control.RoleAdmin {
		t.Error("after Revoke(admin), want the old certificate rejected and a later one accepted")
	}
	if _, err := m.Revoke("anna", "boss", now); err == nil {
		t.Error("Revoke() of a name without access succeeded, want an error")
	}
	for _, pair := range [][2]control.Role{
		{control.RoleViewer, control.RoleOperator}, {control.RoleOperator, control.RoleAdmin}, {"", control.RoleViewer}, {"x", control.RoleViewer},
	} {
		if pair[0].Includes(pair[1]) || !pair[1].Includes(pair[1]) {
			t.Errorf("Includes() is wrong for %q and %q: want only the second to include the second", pair[0], pair[1])
		}
	}
}

// A cluster recovered from one survivor still rejects revoked certificates.
func TestRevocationsSurviveDisasterRecovery(t *testing.T) {
	now := time.Unix(10_000, 0)
	before := threeMemberMap(t, 7)
	events, err := before.Announce(control.Member{
		Name: "n1", Incarnation: "i-n1", Address: "n1:1", MaxFormatVersion: 7, CertifiedIncarnation: "i-n1", Issued: 300,
	})
	before = applyDecision(t, before, events, err)
	events, err = before.Revoke("admin", "boss", now)
	before = applyDecision(t, before, events, err)
	events, err = before.Trust(nil, [][]byte{[]byte("a")})
	before = applyDecision(t, before, events, err)
	first := control.Bootstrap([]control.Member{{Name: "n1", Incarnation: "again", Address: "n1:1", MaxFormatVersion: 7}}, 3, 1).Inherit(before)
	m := applyDecision(t, control.Map{}, []control.Event{{Kind: control.Bootstrapped, Map: &first}}, nil)
	if m.RoleOf(control.Certificate{Name: "admin", Issued: 5_000}, nil, now) != "" || len(m.Authorities) != 1 {
		t.Error("Inherit() lost the revocation or the trusted CAs")
	}
	if !m.Admits(control.Certificate{Name: "n1", Incarnation: "i-n1", Issued: 300}) || m.Admits(control.Certificate{Name: "n1", Issued: 200}) {
		t.Error("after Inherit(), want the survivor's certificate admitted and an earlier one rejected")
	}
}

// Concurrent CA rotations cannot overwrite each other.
func TestConcurrentCARotationIsRejected(t *testing.T) {
	m := threeMemberMap(t, 7)
	a, b, c := []byte("a"), []byte("b"), []byte("c")
	events, err := m.Trust(nil, [][]byte{a, b})
	m = applyDecision(t, m, events, err)
	if _, err := m.Trust(nil, [][]byte{a, c}); err == nil {
		t.Error("Trust() with outdated CAs succeeded, want an error")
	}
	if again, err := m.Trust(nil, [][]byte{a, b}); err != nil || len(again) > 0 {
		t.Errorf("repeated Trust() = %v, %v, want no events", again, err)
	}
	events, err = m.Trust([][]byte{a, b}, [][]byte{b})
	if m = applyDecision(t, m, events, err); len(m.Authorities) != 1 || string(m.Authorities[0]) != "b" {
		t.Errorf("Authorities = %q, want [b]", m.Authorities)
	}
}
