package control

import (
	"testing"
	"time"

	"quorumta/internal/formatversion"
)

// A limited grant is stored under a role that permits nothing by itself, so it stays closed wherever its
// applications are ignored or lost.
func TestLimitedAccessFailsClosed(t *testing.T) {
	now, shop := time.Unix(1000, 0), []string{"shop"}
	for _, limited := range []Role{RoleViewer.Limited(), RoleOperator.Limited()} {
		if limited.Includes(RoleViewer) {
			t.Errorf("%s includes the viewer role", limited)
		}
	}
	existing := Access{Name: "ann", Role: RoleOperator, Hash: []byte("old"), Expires: 2000}
	for _, c := range []struct {
		name    string
		level   int
		role    Role
		apps    []string
		hash    string
		granted bool
	}{
		{"limited", formatversion.Released, RoleOperator.Limited(), shop, "new", true},
		{"applications lost", formatversion.Released, RoleOperator.Limited(), nil, "new", false},
		{"applications with an unlimited role", formatversion.Released, RoleOperator, shop, "new", false},
		{"limited admin", formatversion.Released, RoleAdmin.Limited(), shop, "new", false},
		{"key that is already unlimited", formatversion.Released, RoleOperator.Limited(), shop, "old", false},
	} {
		m := Map{FormatVersion: c.level, Access: []Access{existing}}
		events, err := m.Grant(Access{Name: "ann", Role: c.role, Applications: c.apps, Hash: []byte(c.hash), Expires: 2000}, now)
		if (err == nil) != c.granted || (len(events) == 1) != c.granted {
			t.Errorf("%s: Grant() = %v, %v, want granted to be %t", c.name, events, err, c.granted)
		}
	}
}

func TestGrantOfPrivileges(t *testing.T) {
	shop := []string{"shop"}
	existing := Access{Name: "ann", Role: RoleOperator.Limited(), Applications: shop, Hash: []byte("old"), Expires: 2000}
	for _, c := range []struct {
		level   int
		role    Role
		hash    string
		granted bool
	}{
		{formatversion.Released, RoleOperator, "new", true},
		{formatversion.Released, RoleViewer, "new", false}, {formatversion.Released, RoleOperator, "old", false},
	} {
		m := Map{FormatVersion: c.level, Access: []Access{existing}}
		a := Access{Name: "ann", Role: c.role.Limited(), Applications: shop, Allow: []string{"new-recipients"}, Hash: []byte(c.hash), Expires: 2000}
		if _, err := m.Grant(a, time.Unix(1000, 0)); (err == nil) != c.granted {
			t.Errorf("%+v: Grant() = %v", c, err)
		}
	}
}
