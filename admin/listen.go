package admin

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	"quorumta/security/clientlimit"
)

// Options configures the API's listeners. An empty address disables its listener.
type Options struct {
	// Socket is the path of the Unix socket. It gets mode 0660 and, if possible, the group quorumta.
	Socket string
	// Listen is the host:port of the admin port. TLS holds the node's certificate and requires client
	// certificates from the cluster's CA. The cluster map assigns each client its role.
	Listen string
	TLS    *tls.Config
	// Guard holds the limits shared with the node's other listeners. The zero value shares none.
	Guard clientlimit.Guard
	// Listening, unless nil, is called once the socket and the port are open.
	Listening func()
}

// maxConnections is the connection limit of the socket and, separately, of the port.
const maxConnections = 400

// Serve serves the API on the socket and the port until ctx is done.
func (s *Server) Serve(ctx context.Context, o Options) error {
	var listeners []net.Listener
	if o.Socket != "" {
		l, err := listenSocket(o.Socket)
		if err != nil {
			return err
		}
		listeners = append(listeners, clientlimit.Listen(l, clientlimit.Options{Name: "admin socket", MaxTotal: maxConnections, Guard: o.Guard}))
	}
	if o.Listen != "" {
		l, err := net.Listen("tcp", o.Listen)
		if err != nil {
			return fmt.Errorf("cannot listen on the admin port: %w", errors.Join(err, closeAll(listeners)))
		}
		listeners = append(listeners,
			tls.NewListener(clientlimit.Listen(l, clientlimit.Options{
				Name: "admin", MaxTotal: maxConnections, MaxPerClient: maxConnections / 4, Guard: o.Guard,
			}), s.tlsConfig(o.TLS)))
	}
	conns := &connTracker{open: map[net.Conn]map[string]func() bool{}}
	var watchers sync.WaitGroup
	watchers.Go(func() { s.watchAccess(ctx, conns) })
	watchers.Go(func() { s.reservations.watchReservations(ctx) })
	defer watchers.Wait()
	h := &http.Server{
		Handler: s.authorize(s.Handler(), conns), ConnContext: withPeer, ReadHeaderTimeout: 10 * time.Second, IdleTimeout: 5 * time.Minute,
		ConnState: func(conn net.Conn, state http.ConnState) {
			conns.onStateChange(conn, state)
			if tlsConn, ok := conn.(*tls.Conn); ok && state == http.StateClosed {
				s.Auditor.recordFailedHandshake(tlsConn)
			}
		},
		ErrorLog: slog.NewLogLogger(s.log.Handler(), slog.LevelDebug),
		// Cancel requests along with the server, or an event stream would delay shutdown.
		BaseContext: func(net.Listener) context.Context { return ctx },
	}
	serveErrs := make(chan error, len(listeners))
	for _, l := range listeners {
		go func() { serveErrs <- h.Serve(l) }()
	}
	if o.Listening != nil {
		o.Listening()
	}
	<-ctx.Done()
	shutdownCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 2*time.Second)
	defer cancel()
	if h.Shutdown(shutdownCtx) != nil {
		_ = h.Close()
	}
	var errs []error
	for range listeners {
		if err := <-serveErrs; !errors.Is(err, http.ErrServerClosed) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// closeAll closes the listeners and returns their joined errors.
func closeAll(listeners []net.Listener) error {
	var errs []error
	for _, l := range listeners {
		errs = append(errs, l.Close())
	}
	return errors.Join(errs...)
}

// listenSocket creates the admin socket and sets its mode and group. It replaces a stale socket left by a dead
// process.
func listenSocket(path string) (net.Listener, error) {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return nil, fmt.Errorf("cannot create the directory for the admin socket: %w", err)
	}
	if err := ClearSocket(path, "admin socket"); err != nil {
		return nil, err
	}
	l, err := net.Listen("unix", path)
	if err != nil {
		return nil, fmt.Errorf("cannot listen on the admin socket: %w", err)
	}
	if err := os.Chmod(path, 0o660); err != nil {
		return nil, errors.Join(fmt.Errorf("cannot set the permissions of the admin socket: %w", err), l.Close())
	}
	if g, err := user.LookupGroup("quorumta"); err == nil {
		if gid, err := strconv.Atoi(g.Gid); err == nil {
			_ = os.Chown(path, -1, gid) // may need root; the socket still works for its owner
		}
	}
	return l, nil
}
