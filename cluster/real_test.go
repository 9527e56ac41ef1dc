package cluster_test

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"sync"
	"testing"
	"time"

	"quorumta/cluster"
	"quorumta/internal/testenv"
)

// certificates returns a TLS configuration for each name, all issued by one CA.
func certificates(t *testing.T, names []string) map[string]*tls.Config {
	t.Helper()
	ca := testenv.NewCA(t)
	configs := map[string]*tls.Config{}
	for _, name := range names {
		configs[name] = &tls.Config{Certificates: []tls.Certificate{ca.Issue(t, name).TLS()}, RootCAs: ca.Pool(), ClientCAs: ca.Pool()}
	}
	return configs
}

// startRealNodes runs nodes on loopback and this machine's disk.
func startRealNodes(t testing.TB, tlsOf map[string]*tls.Config, names []string) map[string]*cluster.Node {
	t.Helper()
	members, incarnations := map[string]string{}, map[string]string{}
	var reserved []net.Listener // hold all ports at once, so that none is assigned twice
	for _, name := range names {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		reserved = append(reserved, l)
		members[name], incarnations[name] = l.Addr().String(), "i"
	}
	for _, l := range reserved {
		if err := l.Close(); err != nil {
			t.Fatal(err)
		}
	}
	nodes := map[string]*cluster.Node{}
	for _, name := range names {
		node, err := cluster.Open(cluster.Options{
			Name: name, Listen: members[name], Members: members, Incarnations: incarnations, ClusterID: "c",
			Dir: t.TempDir(), TLS: tlsOf[name], OnFatal: func(err error) { t.Error(err) },
			MaxFormatVersion: newest, Log: testLog(t, name),
		})
		if err != nil {
			t.Fatal(err)
		}
		node.Host(func(cluster.ShardID) cluster.Machine { return &register{} })
		node.Handle("echo", func(_ context.Context, from string, request []byte) ([]byte, error) {
			return append([]byte(from+":"), request...), nil
		})
		ctx, cancel := context.WithCancel(context.Background())
		ended := make(chan error, 1)
		go func() { ended <- node.Run(ctx) }()
		t.Cleanup(func() {
			cancel()
			if err := errors.Join(<-ended, node.Close()); err != nil {
				t.Error(err)
			}
		})
		nodes[name] = node
	}
	return nodes
}

// awaitLeader waits for the shard's active leader, and returns it with its term.
func awaitLeader(t testing.TB, nodes map[string]*cluster.Node, shard cluster.ShardID) (*cluster.Node, uint64) {
	t.Helper()
	for end := time.Now().Add(time.Minute); time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
		for _, node := range nodes {
			if term, ok := node.Term(shard); ok {
				return node, term
			}
		}
	}
	t.Fatalf("shard %d has no leader", shard)
	return nil, 0
}

// Replication and RPCs work over TCP and TLS, in real time and on a real disk.
func TestClusterWorksOverTCPAndTLS(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	names := []string{"n1", "n2", "n3"}
	nodes := startRealNodes(t, certificates(t, names), names)
	node, term := awaitLeader(t, nodes, 1)
	if _, err := node.Propose(t.Context(), 1, term, []byte("a=1")); err != nil {
		t.Fatal(err)
	}
	if got, err := nodes["n1"].Call(t.Context(), "n3", "echo", []byte("x")); err != nil || !bytes.Equal(got, []byte("n1:x")) {
		t.Errorf("Call(echo) = %q, %v, want n1:x", got, err)
	}
	digests, err := nodes["n2"].Digest(t.Context(), true)
	if err != nil || digests[0].Differs() || len(digests[0].Replicas) != 3 {
		t.Errorf("Digest() = %+v, %v, want three equal replicas", digests, err)
	}
}

// BenchmarkPropose proposes entries of 10 KB on one shard of three nodes from
// many sessions at once.
func BenchmarkPropose(b *testing.B) {
	names := []string{"n1", "n2", "n3"}
	nodes := startRealNodes(b, nil, names)
	node, term := awaitLeader(b, nodes, 1)
	entry := append([]byte("a="), bytes.Repeat([]byte("x"), 10<<10)...)
	b.SetBytes(int64(len(entry)))
	for b.Loop() {
		var sessions sync.WaitGroup
		for range 64 {
			sessions.Go(func() {
				if _, err := node.Propose(context.Background(), 1, term, entry); err != nil {
					b.Error(fmt.Errorf("propose: %w", err))
				}
			})
		}
		sessions.Wait()
	}
}
