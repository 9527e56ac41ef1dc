package setup

import (
	"errors"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"quorumta/config"
)

// TestMachineConfigurationLoads also checks that it listens publicly only with trusted networks or a public
// address.
func TestMachineConfigurationLoads(t *testing.T) {
	for name, change := range map[string]func(*Machine){
		"alone":      func(*Machine) {},
		"postmaster": func(m *Machine) { m.Postmaster, m.Aliases = "ops@corp.example", "" },
		"smarthost":  func(m *Machine) { m.Smarthost = "mail.corp.example:587" },
		"trusted":    func(m *Machine) { m.Trust = []netip.Prefix{netip.MustParsePrefix("10.20.0.0/16")} },
		"address":    func(m *Machine) { m.Nodes = PlanMachineNode("192.0.2.1", 7900) },
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			aliases := filepath.Join(dir, "aliases")
			if err := os.WriteFile(aliases, []byte("postmaster: root\n"), 0o644); err != nil {
				t.Fatal(err)
			}
			m := Machine{
				Dir: filepath.Join(dir, "etc"), Nodes: PlanMachineNode("127.0.0.1", 7900), Domain: "localdomain", Now: time.Now(),
				Hostname: "web1.corp.example", User: "nobody", State: filepath.Join(dir, "state"), Run: filepath.Join(dir, "run"),
			}
			m.Aliases = aliases
			change(&m)
			path, err := m.Write()
			if err != nil {
				t.Fatal(err)
			}
			f, err := config.Load(path, "")
			if err != nil {
				t.Fatal(err)
			}
			if want := name == "trusted" || name == "address"; strings.HasPrefix(f.Listeners[1].Address, ":") != want {
				t.Errorf("listen address = %s, want all interfaces: %t", f.Listeners[1].Address, want)
			}
			if name == "address" {
				shared := filepath.Join(m.Dir, SharedAliasesFile)
				if got := f.Routers[0].Redirect.Files; !slices.Equal(got, []string{shared, aliases}) || RequireAbsent(shared) == nil {
					t.Errorf("alias files = %v, want an existing %s, then %s", got, shared, aliases)
				}
			}
			if f.Hostname != m.Hostname || f.User != m.User || f.DataDir != filepath.Join(m.State, "data") {
				t.Errorf("hostname, user, data = %s, %s, %s; want those of the Machine", f.Hostname, f.User, f.DataDir)
			}
			if _, err := m.Write(); !errors.Is(err, ErrExists) {
				t.Errorf("second Write() = %v, want ErrExists", err)
			}
		})
	}
}
