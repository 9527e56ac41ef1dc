package e2e

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"go.opentelemetry.io/otel/metric/noop"

	"quorumta/admin/api"
	"quorumta/bench/harness"
	"quorumta/bench/inject"
	"quorumta/bench/load"
	"quorumta/cluster/wire"
	"quorumta/internal/testenv"
)

// isolatedCluster is a cluster with each node in its own network namespace, plus one outside host.
type isolatedCluster struct {
	t       *testing.T
	dir     string
	hosts   map[string]*inject.Host
	running map[string]*exec.Cmd
}

// namespaceMu is held by the test that is using the network namespaces.
var namespaceMu sync.Mutex

// requireNamespaces skips the test if network namespaces cannot be created, or fails it in CI.
func requireNamespaces(t *testing.T) {
	t.Helper()
	testenv.RequireRoot(t, "it creates network namespaces")
	if err := inject.NamespacesAvailable(); err != nil {
		testenv.SkipMissing(t, err.Error())
	}
}

func startIsolatedCluster(t *testing.T, names ...string) *isolatedCluster {
	t.Helper()
	requireNamespaces(t)
	namespaceMu.Lock() // the namespace names are per process
	t.Cleanup(namespaceMu.Unlock)
	lab, err := inject.NewLab(t.Context(), append(names, "outside"))
	if errors.Is(err, os.ErrPermission) {
		testenv.SkipMissing(t, err.Error())
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := lab.Close(); err != nil {
			t.Error(err)
		}
	})
	c := &isolatedCluster{t: t, dir: filepath.Join(t.TempDir(), "c"), hosts: map[string]*inject.Host{}, running: map[string]*exec.Cmd{}}
	args := []string{"init", "--dir", c.dir}
	for _, h := range lab.Hosts {
		c.hosts[h.Name] = h
		if h.Name != "outside" {
			args = append(args, "--node", h.Name+"="+h.Address.String())
		}
	}
	must(t, args...)
	for _, name := range names {
		c.serve(name, c.config(name))
	}
	return c
}

func (c *isolatedCluster) config(name string) string {
	return filepath.Join(c.dir, name, "quorumta.yaml")
}

// serve runs a node on its host until the test ends.
func (c *isolatedCluster) serve(name, config string) {
	c.t.Helper()
	text, err := os.ReadFile(config)
	if err == nil && !strings.Contains(string(text), "drain_grace") {
		err = os.WriteFile(config, shortDrain("", harness.WithLocalPaths(text)), 0o600)
	}
	if err != nil {
		c.t.Fatal(err)
	}
	cmd := exec.Command(binary, "serve", "--config", config)
	var log bytes.Buffer
	cmd.Stderr = &log
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := c.hosts[name].Start(cmd); err != nil {
		c.t.Fatal(err)
	}
	c.running[name] = cmd
	c.t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
		if c.t.Failed() {
			c.t.Logf("%s:\n%s", name, log.String()[max(0, log.Len()-4000):])
		}
	})
}

// credentials returns a new directory for --credentials that contains the certificate pem and its key.
func (c *isolatedCluster) credentials(pem string) string {
	c.t.Helper()
	dir := c.t.TempDir()
	for from, to := range map[string]string{pem: "admin.pem", strings.TrimSuffix(pem, "pem") + "key": "admin.key", filepath.Join(c.dir, "ca.pem"): "ca.pem"} {
		text, err := os.ReadFile(from)
		if err == nil {
			err = os.WriteFile(filepath.Join(dir, to), text, 0o600)
		}
		if err != nil {
			c.t.Fatal(err)
		}
	}
	return dir
}

// runAdminCommand runs a command on the outside host against the admin port of n1.
func (c *isolatedCluster) runAdminCommand(credentials string, args ...string) error {
	ctx, cancel := context.WithTimeout(c.t.Context(), 20*time.Second)
	defer cancel()
	admin := net.JoinHostPort(c.hosts["n1"].Address.String(), "7980")
	cmd := exec.CommandContext(ctx, binary, append(args, "--admin", admin, "--credentials", credentials)...)
	var errs bytes.Buffer
	cmd.Stderr = &errs
	if err := c.hosts["outside"].Start(cmd); err != nil {
		return err
	}
	if err := cmd.Wait(); err != nil {
		return fmt.Errorf("%w: %s", err, strings.TrimSpace(errs.String()))
	}
	return nil
}

// Listen implements wire.Network.
func (c *isolatedCluster) Listen(string) (net.Listener, error) { return nil, errors.ErrUnsupported }

// Dial implements wire.Network. It connects from the outside host.
func (c *isolatedCluster) Dial(ctx context.Context, address string) (conn net.Conn, err error) {
	err = errors.Join(c.hosts["outside"].Do(func() error {
		conn, err = new(net.Dialer).DialContext(ctx, "tcp", address)
		return err
	}))
	return conn, err
}

// probeClusterPort requests the cluster map from n1 and opens a Raft connection, posing as the named node. It
// returns an error only if both fail.
func (c *isolatedCluster) probeClusterPort(name, incarnation, credentials string) error {
	pair, err := tls.LoadX509KeyPair(filepath.Join(credentials, "admin.pem"), filepath.Join(credentials, "admin.key"))
	if err != nil {
		c.t.Fatal(err)
	}
	text, err := os.ReadFile(filepath.Join(credentials, "ca.pem"))
	if err != nil {
		c.t.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(text)
	var status struct {
		Nodes []struct{ Name, Incarnation string }
	}
	decode(c.t, must(c.t, "cluster", "status", "--config", c.config("n1"), "--json"), &status)
	id := ""
	for _, n := range status.Nodes {
		if n.Name == "n1" {
			id = "n1/" + n.Incarnation
		}
	}
	port, err := wire.New(wire.Options{
		Self: name + "/" + incarnation, Cluster: c.cluster(), Members: map[string]string{"n1": net.JoinHostPort(c.hosts["n1"].Address.String(), "7900")},
		TLS:     &tls.Config{Certificates: []tls.Certificate{pair}, RootCAs: roots},
		Network: c, Log: slog.New(slog.DiscardHandler), Meter: noop.NewMeterProvider().Meter(""),
	})
	if err != nil {
		c.t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(c.t.Context(), 10*time.Second)
	defer cancel()
	_, called := port.Call(ctx, "n1", "cluster.map", []byte("{}"))
	layer := port.Open(0, func(string) {})
	defer layer.Close()
	conn, err := layer.Dial(raft.ServerAddress(id), 5*time.Second)
	if err == nil {
		_ = conn.Close()
	}
	if called == nil || err == nil {
		return nil
	}
	return errors.Join(called, err)
}

func (c *isolatedCluster) cluster() string {
	var id struct{ Cluster string }
	text, err := os.ReadFile(filepath.Join(c.dir, "n1", "data", "id"))
	if err != nil {
		c.t.Fatal(err)
	}
	text, _, _ = bytes.Cut(text, []byte("\ncrc32c"))
	decode(c.t, string(text), &id)
	return id.Cluster
}

// A certificate that is obsolete or meant for another purpose is rejected at the admin port and the cluster
// port.
func TestUnauthorizedCertificatesAreRejected(t *testing.T) {
	t.Parallel()
	c := startIsolatedCluster(t, "n1", "n2", "n3")
	awaitMembership(t, c.config("n1"), 3, 3, 3)
	member := func(name string) string { return c.credentials(filepath.Join(c.dir, name, name+".pem")) }
	first, second, third := member("n1"), member("n2"), member("n3")
	admin := filepath.Join(c.dir, "admin")
	for desc, dir := range map[string]string{"the administrator": admin, "n2": second, "n3": third} {
		if err := c.runAdminCommand(dir, "cluster", "token"); err != nil {
			t.Fatalf("cluster token as %s = %v, want success", desc, err)
		}
	}
	if err := c.probeClusterPort("n3", "x", third); err != nil {
		t.Fatalf("cluster port as a member = %v, want success", err)
	}
	anna := filepath.Join(t.TempDir(), "anna")
	must(t, "cluster", "certificate", "issue", "anna", "--role", "operator", "--dir", anna, "--config", c.config("n1"))
	waitFor(t, "n1 to accept the operator's certificate", func(context.Context) bool {
		return c.runAdminCommand(anna, "queue", "count") == nil
	})

	// n2 loses its disk and returns as a new incarnation. n3 is removed, and a new node takes its name.
	if err := c.running["n2"].Process.Kill(); err != nil {
		t.Fatal(err)
	}
	_ = c.running["n2"].Wait()
	if err := os.RemoveAll(filepath.Join(c.dir, "n2", "data")); err != nil {
		t.Fatal(err)
	}
	waitFor(t, "n2 to rejoin", func(context.Context) bool {
		_, _, status := command(t, "cluster", "join", "--config", c.config("n2"))
		return status == 0
	})
	c.serve("n2", c.config("n2"))
	awaitMembership(t, c.config("n1"), 3, 3, 3)
	waitFor(t, "n3 to be removed", func(context.Context) bool {
		_, _, status := command(t, "cluster", "remove", "n3", "--config", c.config("n1"))
		return status == 0
	})
	gone := c.runAdminCommand(third, "cluster", "token")
	token := strings.TrimSpace(must(t, "cluster", "token", "--config", c.config("n1")))
	elsewhere := t.TempDir()
	join := exec.Command(binary, "init", "--join", net.JoinHostPort(c.hosts["n1"].Address.String(), "7900"),
		"--token", token, "--dir", elsewhere, "--name", "n3")
	if err := errors.Join(c.hosts["n3"].Start(join), join.Wait()); err != nil {
		t.Fatal(err)
	}
	_ = c.running["n3"].Wait() // the removed node still has the ports
	c.serve("n3", filepath.Join(elsewhere, "n3", "quorumta.yaml"))
	awaitMembership(t, c.config("n1"), 3, 3, 3)

	for _, x := range []struct{ desc, name, credentials string }{
		{"of a removed member", "n3", third},
		{"of an earlier incarnation", "n2", second},
		{"of a listener", "n1", c.credentials(filepath.Join(c.dir, "n1", "mx.pem"))},
		{"of an operator", "anna", anna},
		{"of the administrator", "admin", admin},
	} {
		if err := c.probeClusterPort(x.name, "x", x.credentials); err == nil {
			t.Errorf("the cluster port accepted the certificate %s", x.desc)
		}
		for _, action := range [][]string{{"cluster", "token"}, {"cluster", "backup", filepath.Join(t.TempDir(), "b")}, {"cluster", "access", "list"}} {
			if err := c.runAdminCommand(x.credentials, action...); (err == nil) != (x.name == "admin") {
				t.Errorf("with the certificate %s, %v at the admin port = %v; want success only for the administrator", x.desc, action, err)
			}
		}
	}
	if gone == nil {
		t.Error("a member that had just left could create a token")
	}
	if err := errors.Join(c.runAdminCommand(first, "cluster", "token"),
		c.runAdminCommand(member("n2"), "cluster", "token"), c.probeClusterPort("n2", "x", member("n2"))); err != nil {
		t.Errorf("access as a current member = %v, want success", err)
	}
	must(t, "cluster", "access", "revoke", "anna", "--config", c.config("n1"))
	if err := c.runAdminCommand(anna, "queue", "count"); err == nil {
		t.Error("queue count succeeded after access was revoked")
	}
}

// The CA is rotated while mail flows. No client is rejected, and certificates of the old CA stop working, even
// after a restart.
func TestCARotationUnderLoad(t *testing.T) {
	t.Parallel()
	tr := startTrial(t, harness.TrialOptions{Nodes: 3, Edit: shortDrain})
	first := tr.Cluster.Nodes[0]
	awaitMembership(t, first.Config, 3, 3, 3)
	l, err := tr.NewLoad(load.Options{Sessions: 10, Duration: time.Minute, Rate: 80})
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	loaded := make(chan load.Report, 1)
	go func() { loaded <- l.Run(ctx) }()
	waitFor(t, "load to flow", func(context.Context) bool { return l.Report().Acknowledged > 100 })
	admin := adminAddress(t, first.Config)
	old, fresh := filepath.Join(filepath.Dir(filepath.Dir(first.Config)), "admin"), filepath.Join(t.TempDir(), "new")
	mustFail(t, 2, "--dir", "cluster", "certificate", "rotate", "--admin", admin, "--credentials", old)
	must(t, "cluster", "token", "--role", "viewer", "--name", "eve", "--dir", filepath.Join(t.TempDir(), "eve"), "--config", first.Config)
	must(t, "cluster", "certificate", "renew", "--admin", admin, "--credentials", old) // rewrites the configured certificate files
	// This certificate is usually issued in the same second as the rotation starts.
	must(t, "cluster", "certificate", "issue", "otto", "--role", "viewer", "--dir", filepath.Join(t.TempDir(), "otto"), "--config", first.Config)
	must(t, "cluster", "certificate", "rotate", "--admin", admin, "--credentials", old, "--dir", fresh, "--name", "anna")
	var permissions api.AccessList
	decode(t, must(t, "cluster", "access", "list", "--json", "--config", first.Config), &permissions)
	for _, a := range permissions.Access {
		if a.Invalidated != (a.Name == "otto") {
			t.Errorf("after the rotation, %s has Void = %v; want only otto's certificate invalid", a.Name, a.Invalidated)
		}
	}
	before := l.Report().Acknowledged
	waitFor(t, "load to keep flowing", func(context.Context) bool { return l.Report().Acknowledged > before+100 })
	must(t, "cluster", "status", "--admin", admin, "--credentials", fresh)
	mustFail(t, 1, "", "cluster", "status", "--admin", admin, "--credentials", old)
	// Trust the new CA but present the old certificate, so that it is the server that rejects the connection.
	text, err := os.ReadFile(filepath.Join(fresh, "ca.pem"))
	if err == nil {
		err = os.WriteFile(filepath.Join(old, "ca.pem"), text, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	mustFail(t, 1, "certificate", "cluster", "status", "--admin", admin, "--credentials", old)
	bounded, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	last := tr.Cluster.Nodes[2]
	if err := errors.Join(last.Stop(bounded), last.Start(), last.WaitReady(bounded)); err != nil {
		t.Errorf("restart after the rotation = %v, want success", err)
	}
	awaitMembership(t, first.Config, 3, 3, 3)
	// Once it has installed the new certificates, a node can rejoin after losing its data.
	must(t, "cluster", "certificate", "install", "--config", last.Config)
	if err := errors.Join(last.Stop(bounded), os.Rename(filepath.Join(filepath.Dir(last.Config), "data"), filepath.Join(t.TempDir(), "lost"))); err != nil {
		t.Fatal(err)
	}
	waitFor(t, "the node to rejoin", func(context.Context) bool {
		_, _, status := command(t, "cluster", "join", "--config", last.Config)
		return status == 0
	})
	if err := errors.Join(last.Start(), last.WaitReady(bounded)); err != nil {
		t.Errorf("start without data = %v, want success", err)
	}
	awaitMembership(t, first.Config, 3, 3, 3)
	stop()
	report := <-loaded
	if report.Transient+report.Permanent+report.Unknown > 0 {
		t.Errorf("%d deferred, %d rejected, %d unknown, want none: %v", report.Transient, report.Permanent, report.Unknown, report.Rejections)
	}
	if v := awaitVerdict(t, tr); v.Lost > 0 || v.UnexplainedDuplicates > 0 {
		t.Errorf("verdict after the rotation = %+v, want no loss or unexplained duplicates", v)
	}
}

// adminAddress returns the admin port's address from a configuration file.
func adminAddress(t *testing.T, config string) string {
	t.Helper()
	text, err := os.ReadFile(config)
	if err != nil {
		t.Fatal(err)
	}
	_, after, _ := strings.Cut(string(text), "socket: admin.sock")
	_, after, _ = strings.Cut(after, `listen: "`)
	address, _, _ := strings.Cut(after, `"`)
	return address
}
