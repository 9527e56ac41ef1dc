package e2e

import (
	"context"
	"crypto/tls"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"quorumta/admin/api"
	"quorumta/bench/harness"
	"quorumta/cluster/control"
	"quorumta/node/pki"
)

// issueExpiringCertificate gives a node a certificate that expires in ten days.
func issueExpiringCertificate(t *testing.T, dir, name string) {
	t.Helper()
	issueCertificateAt(t, dir, name, time.Now().Add(10*24*time.Hour-5*365*24*time.Hour))
}

// issueCertificateAt gives a stopped node a certificate with the given time of issue.
func issueCertificateAt(t *testing.T, dir, name string, issuedAt time.Time) {
	t.Helper()
	subdir := filepath.Join(dir, name)
	old, err := tls.LoadX509KeyPair(filepath.Join(subdir, name+".pem"), filepath.Join(subdir, name+".key"))
	if err != nil {
		t.Fatal(err)
	}
	ca, err := pki.LoadAuthority(filepath.Join(subdir, "ca.pem"), filepath.Join(subdir, "ca.key"))
	if err != nil {
		t.Fatal(err)
	}
	err = errors.Join(os.Remove(filepath.Join(subdir, name+".key")),
		ca.Issue(subdir, control.ReadCertificate(old.Leaf), []string{name, "127.0.0.1"}, issuedAt))
	if err != nil {
		t.Fatal(err)
	}
}

// certificateExpiries returns the expiry time of each member's certificate, as reported by the node with this
// configuration.
func certificateExpiries(t *testing.T, config string) map[string]time.Time {
	t.Helper()
	var s api.Status
	decode(t, must(t, "cluster", "status", "--json", "--config", config), &s)
	all := map[string]time.Time{}
	for _, n := range s.Nodes {
		for _, c := range n.Certificates {
			if c.Name == api.ClusterCertificate {
				all[n.Name] = c.Expires.Time
			}
		}
	}
	return all
}

// A node renews a certificate that is about to expire, using another node's CA key if it has none. The renew
// command renews all certificates, and they survive a restart.
func TestCertificatesAreRenewed(t *testing.T) {
	t.Parallel()
	c := startPreparedCluster(t, harness.ClusterOptions{Nodes: 3}, func(t *testing.T, dir string) {
		issueExpiringCertificate(t, dir, "n1")
		path := filepath.Join(dir, "n1", "quorumta.yaml")
		text, err := os.ReadFile(path)
		if err == nil {
			err = os.WriteFile(path, []byte(replaceOnce(t, string(text), ", ca_key: ca.key", "")), 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
	})
	first := c.Nodes[0]
	year := time.Now().AddDate(1, 0, 0)
	waitFor(t, "the first node to renew its certificate", func(context.Context) bool { return certificateExpiries(t, first.Config)["n1"].After(year) })
	if pair, err := tls.LoadX509KeyPair(filepath.Join(filepath.Dir(first.Config), "n1.pem"), filepath.Join(filepath.Dir(first.Config), "n1.key")); err != nil ||
		pair.Leaf.NotAfter.Before(year) {
		t.Errorf("the files still contain the old certificate (load error: %v)", err)
	}
	out := must(t, "cluster", "certificate", "renew", "--config", first.Config)
	if strings.Count(out, "has a new certificate") != 3 {
		t.Errorf("certificate renew printed %s, want 3 new certificates", out)
	}
	mustFail(t, 1, "is not a member", "cluster", "certificate", "renew", "n9", "--config", first.Config)
	bounded, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	if err := errors.Join(first.Stop(bounded), first.Start(), first.WaitReady(bounded)); err != nil {
		t.Fatal(err)
	}
	waitFor(t, "all nodes to respond to the first node again", func(context.Context) bool { return len(certificateExpiries(t, first.Config)) == 3 })
	if end := certificateExpiries(t, first.Config)["n1"]; end.Before(year) {
		t.Errorf("after a restart the certificate expires on %v, want the renewed one", end)
	}
}

// A node that has signed its own certificate under a clock that was ahead is rejected by the other nodes. With
// the right time, it replaces that certificate.
func TestCertificateFromTheFutureIsRenewed(t *testing.T) {
	t.Parallel()
	c := startCluster(t, harness.ClusterOptions{Nodes: 3})
	n3 := c.Nodes[2]
	awaitMembership(t, n3.Config, 3, 3, 3)
	n3.Kill()
	issueCertificateAt(t, filepath.Dir(filepath.Dir(n3.Config)), "n3", time.Now().AddDate(10, 0, 0))
	restart(t, n3)
	waitFor(t, "all nodes to respond", func(context.Context) bool { return len(certificateExpiries(t, c.Nodes[0].Config)) == 3 })
	if end := certificateExpiries(t, n3.Config)["n3"]; end.After(time.Now().AddDate(6, 0, 0)) {
		t.Errorf("the certificate expires on %v, want one that was issued today", end)
	}
}
