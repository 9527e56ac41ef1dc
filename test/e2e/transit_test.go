package e2e

import (
	"context"
	"crypto/tls"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"quorumta/bench/harness"
	"quorumta/internal/testenv"
	"quorumta/smtp/smtptest"
)

// The cluster port requires TLS 1.3. It and outbound SMTP use a post-quantum key exchange, which the log names.
func TestEncryptionInTransit(t *testing.T) {
	t.Parallel()
	hop := &smtptest.NextHop{TLS: testenv.SelfSignedCert(t, "hop.example", "127.0.0.1").Config()}
	n := startCluster(t, harness.ClusterOptions{Nodes: 1, Smarthost: hop.Start(t)}).Nodes[0]

	files := filepath.Join(filepath.Dir(n.Config), n.Name)
	member, err := tls.LoadX509KeyPair(files+".pem", files+".key")
	if err != nil {
		t.Fatal(err)
	}
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		conn, err := tls.Dial("tcp", n.Cluster, &tls.Config{Certificates: []tls.Certificate{member}, InsecureSkipVerify: true, MaxVersion: version})
		if (err == nil) != (version == tls.VersionTLS13) {
			t.Fatalf("handshake with %s: %v", tls.VersionName(version), err)
		}
		if err != nil {
			continue
		}
		if group := conn.ConnectionState().CurveID; group != tls.X25519MLKEM768 {
			t.Errorf("the cluster port chose the key exchange %v", group)
		}
		_ = conn.Close()
	}

	if err := testSubmit(n.SMTP, "a@us.example", "b@x.example", "Subject: x\r\n\r\nx\r\n"); err != nil {
		t.Fatal(err)
	}
	delivered := regexp.MustCompile(`"msg":"delivered".*"key_exchange":"X25519MLKEM768"`)
	waitFor(t, "a delivery with a post-quantum key exchange", func(context.Context) bool {
		log, err := os.ReadFile(n.LogFile)
		return err == nil && delivered.Match(log)
	})
}
