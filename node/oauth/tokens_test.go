package oauth

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"go.opentelemetry.io/otel/metric/noop"

	"quorumta/cluster"
	"quorumta/cluster/control"
	"quorumta/delivery/egress"
	"quorumta/delivery/egress/oauthtest"
	"quorumta/internal/formatversion"
	"quorumta/queue"
)

// life is the token lifetime. It is short because each simulated second costs CPU time.
const life = 4 * time.Minute

// fixture is an in-memory cluster for keepers, and a token server that rotates the refresh token on every use
// and accepts each only once.
type fixture struct {
	t      *testing.T
	server *oauthtest.Server
	client egress.OAuthClient
	dir    string
	node   *cluster.Node
	stop   func() // stops the cluster
	dead   sync.Map
	// outages counts the warnings that renewal is unavailable.
	outages atomic.Int64
}

// Write receives the keepers' log.
func (b *fixture) Write(line []byte) (int, error) {
	if strings.Contains(string(line), "renewal is temporarily unavailable") {
		b.outages.Add(1)
	}
	return b.t.Output().Write(line)
}

func newFixture(t *testing.T) *fixture {
	t.Helper()
	b := &fixture{t: t, dir: t.TempDir(), server: &oauthtest.Server{ClientID: "id", Refresh: "first", Lifetime: life}}
	b.client = egress.OAuthClient{URL: "https://id.example/token", Grant: egress.GrantRefreshToken, ID: "id", RefreshFile: filepath.Join(b.dir, "refresh")}
	b.write("first")
	b.startCluster()
	return b
}

func (b *fixture) write(refresh string) {
	if err := os.WriteFile(b.client.RefreshFile, []byte(refresh), 0o600); err != nil {
		b.t.Fatal(err)
	}
}

// startCluster starts a new, empty cluster.
func (b *fixture) startCluster() {
	node, err := cluster.Open(cluster.Options{
		Name: "n1", Shards: 1, MaxFormatVersion: formatversion.Newest, FS: vfs.NewMem(), MemoryBytes: 16 << 20, Log: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		b.t.Fatal(err)
	}
	q := queue.New(node, queue.Options{Log: slog.New(slog.DiscardHandler), SpoolDir: b.dir}) // the shard needs a queue
	end, endQueue := b.run(node.Run), b.run(q.Run)
	b.node, b.stop = node, sync.OnceFunc(func() {
		endQueue()
		end()
		_ = node.Close()
	})
	b.t.Cleanup(b.stop)
}

// run runs a service until the test ends, or stop is called.
func (b *fixture) run(service func(context.Context) error) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { _ = service(ctx) })
	stop = func() {
		cancel()
		running.Wait()
	}
	b.t.Cleanup(stop)
	return stop
}

// start runs the keeper of a node whose clock is off by skew.
func (b *fixture) start(name string, skew time.Duration) (k *Manager, stop func()) {
	k = b.newManager(name, skew)
	return k, b.run(k.Run)
}

// newManager is like start, but does not run the manager.
func (b *fixture) newManager(name string, skew time.Duration) *Manager {
	k, err := New(Options{
		Cluster: b.node, Name: name, Dir: filepath.Join(b.dir, name), Transport: b.server,
		IsAlive: func(name string) bool {
			_, dead := b.dead.Load(name)
			return !dead
		},
		Now: func() time.Time { return time.Now().Add(skew) }, Log: slog.New(slog.NewTextHandler(b, nil)), Meter: noop.Meter{},
	})
	if err != nil {
		b.t.Fatal(err)
	}
	k.Configure(map[string]egress.OAuthClient{"out": b.client})
	return k
}

// requireValidToken fails the test unless every keeper has a valid token, and returns the last one.
func (b *fixture) requireValidToken(keepers ...*Manager) (token string) {
	b.t.Helper()
	for _, k := range keepers {
		var err error
		if token, err = k.Token(b.t.Context(), "out"); err != nil || !b.server.Valid(token) {
			b.t.Fatalf("%s has no valid token: %v", k.o.Name, err)
		}
	}
	return token
}

// requireValidTokenFor calls requireValidToken every second for the duration d.
func (b *fixture) requireValidTokenFor(d time.Duration, keepers ...*Manager) {
	b.t.Helper()
	for range d / time.Second {
		b.requireValidToken(keepers...)
		time.Sleep(time.Second)
	}
}

func (b *fixture) requests(minimum, maximum int) {
	b.t.Helper()
	if forms, granted := b.server.Requests(); len(forms) < minimum || len(forms) > maximum {
		b.t.Errorf("%d requests, %d granted; want %d to %d", len(forms), granted, minimum, maximum)
	}
}

// TestOneNodeRenewsForCluster also covers a minute of clock skew, and checks that the newest refresh token
// survives a restart of all nodes.
func TestOneNodeRenewsForCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newFixture(t)
		var all []*Manager
		var stops []func()
		for i, skew := range []time.Duration{0, -30 * time.Second, 30 * time.Second} {
			k, stop := b.start(fmt.Sprint("n", i), skew)
			all, stops = append(all, k), append(stops, stop)
		}
		b.requireValidTokenFor(life+10*time.Second, all...)
		b.requests(3, 3)
		for _, stop := range stops {
			stop()
		}
		time.Sleep(life)
		k, _ := b.start("n9", 0)
		b.requireValidToken(k)
		b.requests(4, 4)
	})
}

// TestTokenServerOutageIsSurvived checks that the old token stays in use, the error is shown, retries are few,
// and renewal resumes by itself.
func TestTokenServerOutageIsSurvived(t *testing.T) {
	for want, fault := range map[string]http.HandlerFunc{
		"replied 503":   func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusServiceUnavailable) },
		"did not reply": func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() },
	} {
		synctest.Test(t, func(t *testing.T) {
			b := newFixture(t)
			one, _ := b.start("n1", 0)
			two, _ := b.start("n2", 0)
			b.requireValidToken(one, two)
			b.server.SetFault(fault)
			b.requireValidTokenFor(life-10*time.Second, one, two)
			for _, k := range []*Manager{one, two} {
				if list := k.List(); !strings.Contains(list[0].Summary(time.Now()), "is good until") || !strings.Contains(list[0].Error, want) {
					t.Errorf("List() = %+v, want a valid token with the renewal error", list)
				}
			}
			time.Sleep(20 * time.Second)
			start := time.Now()
			if _, err := one.Token(t.Context(), "out"); err == nil || !strings.Contains(err.Error(), want) || time.Since(start) > 0 {
				t.Errorf("Token() after expiry = %v after %v, want the renewal error immediately", err, time.Since(start))
			}
			b.requests(4, 20)
			b.server.SetFault(nil)
			time.Sleep(maxBackoff + egress.OAuthTimeout)
			b.requireValidToken(one, two)
			if list := two.List(); list[0].Error != "" {
				t.Errorf("List() = %+v, want no error", list)
			}
		})
	}
}

// TestRejectedTokenIsRenewedOnce has many connections on two nodes report the same rejected token.
func TestRejectedTokenIsRenewedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newFixture(t)
		one, _ := b.start("n1", 0)
		two, _ := b.start("n2", 0)
		revoked := b.requireValidToken(one, two)
		b.server.Revoke()
		var connections sync.WaitGroup
		for i := range 20 {
			connections.Go(func() {
				if fresh, err := []*Manager{one, two}[i%2].Replace(t.Context(), "out", revoked); err != nil || !b.server.Valid(fresh) {
					t.Error("Replace() returned no valid token")
				}
			})
		}
		connections.Wait()
		if _, err := one.Replace(t.Context(), "out", b.requireValidToken(two, one)); err == nil {
			t.Error("Replace() renewed the new token again")
		}
		time.Sleep(time.Minute)
		b.requests(2, 2)
	})
}

// TestRenewalFailsOverAfterNodeDies checks that another node waits for the dead node's turn to expire while
// the token is valid, and takes over at once if it has been rejected.
func TestRenewalFailsOverAfterNodeDies(t *testing.T) {
	for _, urgent := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			b := newFixture(t)
			k, stop := b.start("n1", 0)
			old := b.requireValidToken(k)
			time.Sleep(life/2 - 5*time.Second)
			stop()
			s := openStore(&k.o, k.currentClients()["out"].store.name)
			if err := s.read(t.Context()); err != nil {
				t.Fatal(err)
			}
			s.committed.Lease, s.committed.Rejected = lease{Node: "n1", Process: "gone", ID: "x"}, urgent
			if err := s.write(t.Context(), s.committed); err != nil {
				t.Fatal(err)
			}
			b.dead.Store("n1", true)
			k, _ = b.start("n2", 0)
			time.Sleep(20 * time.Second)
			if renewed := b.requireValidToken(k) != old; renewed != urgent {
				t.Errorf("with urgent = %v, renewed after 20 s = %v; want them equal", urgent, renewed)
			}
			b.requireValidTokenFor(leaseDuration, k)
			b.requests(2, 2)
		})
	}
}

// TestRefreshTokenOutlivesTheCluster stops the cluster before the token response arrives, and restarts the
// node.
func TestRefreshTokenOutlivesTheCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newFixture(t)
		var lost atomic.Bool
		b.server.SetFault(func(w http.ResponseWriter, r *http.Request) {
			if !lost.Swap(true) {
				b.stop()
			}
			b.server.Grant(w, r)
		})
		k, stop := b.start("n1", 0)
		time.Sleep(30 * time.Second)
		b.requireValidToken(k)
		stop()
		b.startCluster()
		_, stop = b.start("n1", 0)
		time.Sleep(10 * time.Second)
		stop()
		if left, _ := filepath.Glob(filepath.Join(b.dir, "n1", "*")); len(left) > 0 {
			t.Errorf("local token files %v remain, want none", left)
		}
		k, _ = b.start("n2", 0)
		b.requireValidTokenFor(life/2, k)
		b.requests(2, 2)
	})
}

// TestReplacedRefreshTokenFileIsUsed checks that no reload is needed after the old token was revoked.
func TestReplacedRefreshTokenFileIsUsed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newFixture(t)
		b.write("revoked")
		k, _ := b.start("n1", 0)
		if _, err := k.Token(t.Context(), "out"); err == nil || !strings.Contains(err.Error(), "invalid_grant") {
			t.Errorf("Token() with a revoked refresh token = %v, want invalid_grant", err)
		}
		b.write("first")
		time.Sleep(checkInterval + pollInterval)
		b.requireValidToken(k)
	})
}

// A changed client secret is tested at once, also after a restart. The node that has a wrong one keeps
// reporting it while another node renews the token.
func TestChangedSecretIsTested(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newFixture(t)
		b.server.Secret, b.server.Lifetime = "right", time.Hour
		setSecret := func(node, secret string) {
			b.client = egress.OAuthClient{URL: b.client.URL, Grant: egress.GrantClientCredentials, ID: "id", SecretFile: filepath.Join(b.dir, node+".secret")}
			if err := os.WriteFile(b.client.SecretFile, []byte(secret), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		requireError := func(k *Manager, failing bool) {
			t.Helper()
			time.Sleep(2 * checkInterval)
			if b.requireValidToken(k); strings.Contains(k.List()[0].Error, "wrong secret") != failing {
				t.Fatalf("%s reports %q, want failing = %v", k.o.Name, k.List()[0].Error, failing)
			}
		}
		setSecret("n1", "right")
		one, _ := b.start("n1", 0)
		setSecret("n2", "right")
		two, stop := b.start("n2", 0)
		requireError(two, false)
		b.requests(1, 1)
		setSecret("n2", "mistyped")
		requireError(two, true)
		requireError(one, false)
		stop()
		two, _ = b.start("n2", 0)
		requireError(two, true)
		setSecret("n2", "right")
		requireError(two, false)
		if _, granted := b.server.Requests(); granted > 4 {
			t.Errorf("%d tokens were issued, want at most 4", granted)
		}
	})
}

// A restarted node cannot read its token until it has caught up, so only an error that persists is logged.
func TestOnlyPersistentClusterErrorIsLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newFixture(t)
		k, _ := b.start("n1", 0)
		b.requireValidToken(k)
		time.Sleep(pollInterval) // until the token is stored
		credentials, err := b.client.Load()
		if err != nil {
			t.Fatal(err)
		}
		name := itemPrefix + credentials.Name()
		readable, err := b.node.Content(t.Context(), b.node.Map().NewestItem(name))
		if err != nil {
			t.Fatal(err)
		}
		storeFor := func(content []byte, d time.Duration) {
			if err := b.node.StoreItem(t.Context(), control.Item{Name: name}, content, b.node.Map().NewestItem(name).Number, 1); err != nil {
				t.Fatal(err)
			}
			time.Sleep(d)
		}
		for _, x := range []struct {
			outage time.Duration
			total  int64
		}{{2 * time.Second, 0}, {20 * time.Second, 1}, {2 * time.Second, 1}, {20 * time.Second, 2}} {
			storeFor([]byte("unreadable"), x.outage)
			if k.List()[0].Error == "" {
				t.Errorf("List() shows no error after %v", x.outage)
			}
			storeFor(readable, 10*time.Second)
			if got := b.outages.Load(); got != x.total {
				t.Fatalf("%d warnings after an outage of %v, want %d", got, x.outage, x.total)
			}
		}
	})
}
