package cluster_test

import (
	"crypto/sha256"
	"slices"
	"testing"
	"time"

	"quorumta/cluster/control"
)

// A script uses new credentials at once, and a load balancer may send it to any node.
func TestAccessChangesApplyOnEveryRunningNodeAtOnce(t *testing.T) {
	inWorld(t, 3, 1, func(w *world) {
		running := []string{"n1", "n2", "n3"}
		expectRole := func(secret []byte, want control.Role) {
			for _, name := range running {
				if role := w.node(name).AccessOfToken(secret).Role; role != want {
					w.t.Errorf("on %s, the token %q has the role %q, want %q", name, secret, role, want)
				}
			}
		}
		var lagging []string
		// confirm asks the leader, whose map has every committed change.
		confirm := func(via string) {
			if got := w.node(w.node(via).Leader(0)).ConfirmMap(w.t.Context()); !slices.Equal(got, lagging) {
				w.t.Errorf("ConfirmMap() = %q, want %q", got, lagging)
			}
		}
		grantAndRevoke := func(via string, secret []byte) {
			hash := sha256.Sum256(secret)
			access := control.Access{Name: "ann", Role: control.RoleViewer, Hash: hash[:], Token: true, Expires: time.Now().Add(time.Hour).Unix()}
			if err := w.node(via).Grant(w.t.Context(), access); err != nil {
				w.t.Fatal(err)
			}
			confirm(via)
			expectRole(secret, control.RoleViewer)
			if err := w.node(via).Revoke(w.t.Context(), "ann", "root"); err != nil {
				w.t.Fatal(err)
			}
			confirm(via)
			expectRole(secret, "")
		}
		for _, via := range running {
			grantAndRevoke(via, []byte("issued by "+via))
		}

		w.net.Pause("n3")
		defer w.net.Resume("n3")
		running = running[:2]
		lagging = []string{"n3"}
		grantAndRevoke("n1", []byte("issued while n3 hangs"))
	})
}

// A node that has a revocation only in memory would lose it in a crash, so it does not confirm it.
func TestRevocationIsConfirmedOnceItIsSaved(t *testing.T) {
	inWorld(t, 3, 1, func(w *world) {
		via := w.node(w.leader(0))
		hash := sha256.Sum256([]byte("secret"))
		access := control.Access{Name: "ann", Role: control.RoleViewer, Hash: hash[:], Token: true, Expires: time.Now().Add(time.Hour).Unix()}
		if err := via.Grant(w.t.Context(), access); err != nil {
			w.t.Fatal(err)
		}
		slow := slices.DeleteFunc(w.running(), func(name string) bool { return name == via.Name() })[0]
		w.nodes[slow].fs.Hang()
		if err := via.Revoke(w.t.Context(), "ann", "root"); err != nil {
			w.t.Error(err)
		}
		if got := via.ConfirmMap(w.t.Context()); !slices.Equal(got, []string{slow}) {
			w.t.Errorf("while the disk of %s hangs, ConfirmMap() = %q", slow, got)
		}
		w.nodes[slow].fs.Resume()
		w.within(10*time.Second, "all nodes confirm", func() bool { return len(via.ConfirmMap(w.t.Context())) == 0 })
		for _, name := range w.running() {
			w.kill(name)
		}
		w.start(slow)
		if role := w.node(slow).AccessOfToken([]byte("secret")).Role; role != "" {
			w.t.Errorf("after a power failure, the revoked token has the role %q", role)
		}
	})
}
