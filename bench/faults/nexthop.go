package faults

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"sync"

	"quorumta/bench/throughput"
)

// This file has the routes to the next hop that depend on something local to each node.

// hopKind says how the nodes reach the sink.
type hopKind int

const (
	plainHop    hopKind = iota
	verifiedHop         // over TLS, verified with a CA bundle of each node
	lmtpHop             // through an LMTP socket of each node
)

// bundleOf returns the path of a node's CA bundle.
func (tb *testbed) bundleOf(node string) string { return filepath.Join(tb.dir, node+".ca") }

// socketOf returns the path of a node's LMTP socket.
func (tb *testbed) socketOf(node string) string { return filepath.Join(tb.dir, node+".lmtp") }

// routeToHop returns a node's configuration with a first router for the testbed's kind of next hop.
func (tb *testbed) routeToHop(node string, config []byte) []byte {
	var section string
	switch tb.o.hop {
	case verifiedHop:
		// An open session outlives a change of the bundle, so each message gets its own.
		section = fmt.Sprintf(`
transports: [{name: hop, smtp: {tls: {ca: %q}}}]
sites: [{name: hop, messages_per_connection: 1}]
routers:
  - {name: hop, hosts: [relay.bench.example], tls: verify, transport: hop}
`, tb.bundleOf(node))
	case lmtpHop:
		section = fmt.Sprintf(`
transports: [{name: hop, lmtp: {socket: %q}}]
routers:
  - {name: hop, accept: hop}
`, tb.socketOf(node))
	default:
		return config
	}
	return regexp.MustCompile(`\nrouters:.*\n(  - .*\n)*`).ReplaceAllLiteral(config, []byte(section))
}

// newCertificate creates a self-signed certificate for the next hop's name, in a directory of its own.
func (tb *testbed) newCertificate() (*throughput.SubmissionSetup, error) {
	dir, err := os.MkdirTemp(tb.dir, "certificate")
	if err != nil {
		return nil, err
	}
	return throughput.NewSubmissionSetup(dir)
}

// createHopTLS returns the sink's TLS configuration and makes all nodes trust it. It returns nil unless the nodes
// verify the next hop.
func (tb *testbed) createHopTLS() (*tls.Config, error) {
	if tb.o.hop != verifiedHop {
		return nil, nil
	}
	files, err := tb.newCertificate()
	if err != nil {
		return nil, err
	}
	for _, m := range tb.members {
		if err := os.Link(files.Cert(), tb.bundleOf(m.name)); err != nil {
			return nil, err
		}
	}
	cert, err := tls.LoadX509KeyPair(files.Cert(), files.Key())
	return &tls.Config{Certificates: []tls.Certificate{cert}}, err
}

// replaceBundle gives the node a CA bundle that lacks the next hop's issuer.
func replaceBundle(_ context.Context, r *round, v *member) (func() error, error) {
	other, err := r.newCertificate()
	if err != nil {
		return nil, err
	}
	bundle := r.bundleOf(v.Name)
	saved := bundle + ".saved"
	if err := os.Link(bundle, saved); err != nil {
		return nil, err
	}
	return func() error { return os.Rename(saved, bundle) }, os.Rename(other.Cert(), bundle)
}

// openSocket starts a node's LMTP server, if the testbed has them. It forwards to the sink, whose replies are
// valid LMTP for messages with one recipient.
func (tb *testbed) openSocket(m *member) error {
	if tb.o.hop != lmtpHop {
		return nil
	}
	listener, err := net.Listen("unix", tb.socketOf(m.name))
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			running.Go(func() { forwardConnection(ctx, client, tb.trial.Sink.Address()) })
		}
	})
	m.closeSocket = func() {
		listener.Close()
		cancel()
		running.Wait()
	}
	return nil
}

// forwardConnection connects client to a TCP address, until either side closes or ctx is done.
func forwardConnection(ctx context.Context, client net.Conn, address string) {
	defer client.Close()
	server, err := net.Dial("tcp", address)
	if err != nil {
		return
	}
	stop := context.AfterFunc(ctx, func() { client.Close() })
	defer stop()
	var replies sync.WaitGroup
	replies.Go(func() {
		_, _ = io.Copy(client, server) // an error ends the connection, like its regular end
		client.Close()
	})
	_, _ = io.Copy(server, client)
	server.Close()
	replies.Wait()
}

// stopLMTPServer closes the node's LMTP socket and its connections.
func stopLMTPServer(_ context.Context, r *round, v *member) (func() error, error) {
	v.closeSocket()
	return func() error { return r.openSocket(v) }, nil
}
