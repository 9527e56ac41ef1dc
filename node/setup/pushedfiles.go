package setup

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"go.opentelemetry.io/otel/metric/noop"

	"quorumta/cluster/control"
	"quorumta/cluster/identity"
	"quorumta/cluster/wire"
	"quorumta/config"
	"quorumta/config/store"
	"quorumta/internal/textfile"
	"quorumta/node/pki"
)

// fetchAttempts is how often FetchPushedFiles tries all members, and fetchRetryDelay separates the attempts. The others
// may be starting too, or may not have learned of a new member yet.
const (
	fetchAttempts   = 5
	fetchRetryDelay = time.Second
)

// LacksPushedFiles reports whether a node needs pushed files that are missing or have been modified.
func LacksPushedFiles(f *config.File) bool {
	return !f.Cluster.Witness && errors.Is(store.NewFileSets(config.PushedFilesDir(f.Path())).Verify(f.StoredSetID()), store.ErrIncomplete)
}

// LoadWithoutPushedFiles is like config.Load, for a command that prepares a node. If the node lacks its pushed
// files, which it gets later, the configuration is not validated.
func LoadWithoutPushedFiles(path string) (*config.File, error) {
	if f := inspectIfIncomplete(path); f != nil {
		return f, nil
	}
	return config.Load(path, "")
}

// inspectIfIncomplete returns the configuration at path if its pushed files are missing, and otherwise nil.
func inspectIfIncomplete(path string) *config.File {
	text, _ := textfile.Read(path) // loading the file reports errors
	if f, _ := config.DecodeLeniently(nil, text, path, ""); f != nil && LacksPushedFiles(f) {
		return f
	}
	return nil
}

// FetchPushedFiles fetches the pushed files that f names from the other members, for a node that is not running.
// f need not have been validated, which is impossible without the files.
func FetchPushedFiles(ctx context.Context, f *config.File) error {
	o, err := clientOptions(f)
	if err != nil {
		return err
	}
	port, closePort, err := openClientPort(ctx, o)
	if err != nil {
		return err
	}
	defer closePort()
	peers := store.Peers{Call: port.Call, Names: slices.DeleteFunc(slices.Sorted(maps.Keys(o.Members)), func(name string) bool { return name == f.Node })}
	fileSets := store.NewFileSets(config.PushedFilesDir(f.Path()))
	for attempt := 1; ; attempt++ {
		err := fileSets.Fetch(ctx, f.PushedFiles, peers)
		if !errors.Is(err, store.ErrIncomplete) || attempt == fetchAttempts || len(peers.Names) == 0 {
			return errors.Join(err, ChownPushedFiles(f))
		}
		select {
		case <-time.After(fetchRetryDelay):
		case <-ctx.Done():
			return err
		}
	}
}

// ChownPushedFiles gives the pushed files that root has written to the node's user.
func ChownPushedFiles(f *config.File) error {
	dir := config.PushedFilesDir(f.Path())
	if _, err := os.Stat(dir); err != nil {
		return nil // there are none
	}
	return chownToNode(f, dir)
}

// openClientPort returns a cluster port for the result of clientOptions, and the function that closes it.
func openClientPort(ctx context.Context, o wire.Options) (port *wire.Port, closePort func(), err error) {
	port, err = wire.New(o)
	if err != nil {
		return nil, nil, err
	}
	var running sync.WaitGroup
	ctx, cancel := context.WithCancel(ctx)
	running.Go(func() { _ = port.Run(ctx) }) // only closes the connections
	return port, func() {
		cancel()
		running.Wait()
	}, nil
}

// clientOptions returns the options for a cluster port that only calls the other members.
func clientOptions(f *config.File) (o wire.Options, err error) {
	o = wire.Options{Members: map[string]string{}, Network: dialOnlyNetwork{}, Log: slog.New(slog.DiscardHandler), Meter: noop.Meter{}}
	first, err := LoadFirstStart(f, FirstStartDir(f))
	if err != nil {
		return o, err
	}
	maps.Copy(o.Members, f.Cluster.Members)
	maps.Copy(o.Members, first.Members)
	o.Self = f.Node + "/" + first.Incarnations[f.Node]
	o.Cluster = FirstStartClusterID(first, f)
	if o.Cluster == "" { // the node has started before
		id, err := identity.Open(identity.Options{FS: vfs.Default, Dir: f.DataDir, Name: f.Node})
		if err != nil {
			return o, err
		}
		o.Self = id.RaftID()
		o.Cluster = id.Cluster()
		text, _ := id.Map() // the configured members and CA may be enough
		if m, err := control.DecodeMap(text); err == nil {
			maps.Copy(o.Members, m.Addresses())
			o.Authorities = func() [][]byte { return m.Authorities }
		}
	}
	own := f.Cluster.TLS
	cert, err := textfile.LoadKeyPair(own.Cert, own.Key)
	if err != nil {
		return o, fmt.Errorf("cannot read the node's certificate: %w", err)
	}
	if ring, _ := pki.OpenKeyring(f.DataDir, own.CA, own.CAKey); ring != nil {
		cert = *ring.EffectiveCertificate(&cert)
	}
	roots, err := textfile.LoadRoots(own.CA)
	o.TLS = &tls.Config{
		MinVersion: tls.VersionTLS13, RootCAs: roots, ClientCAs: roots,
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &cert, nil },
	}
	return o, err
}

// dialOnlyNetwork is a wire.Network that cannot listen.
type dialOnlyNetwork struct{}

// Listen implements wire.Network. It always fails.
func (dialOnlyNetwork) Listen(string) (net.Listener, error) { return nil, errors.ErrUnsupported }

// Dial implements wire.Network.
func (dialOnlyNetwork) Dial(ctx context.Context, address string) (net.Conn, error) {
	return (&net.Dialer{Timeout: 3 * time.Second}).DialContext(ctx, "tcp", address)
}
