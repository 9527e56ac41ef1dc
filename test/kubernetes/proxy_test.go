package kubernetes

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"sync"
	"time"
)

// startServiceProxy forwards the TCP ports of all Services to their ready endpoints. Unlike kube-proxy, it hides
// the client's address.
func (c *cluster) startServiceProxy() {
	listening := map[string]bool{}
	c.repeat(200*time.Millisecond, func() {
		for _, s := range c.services.list() {
			if !s.hasAddress() || s.Spec.ClusterIP == apiAddress {
				continue
			}
			for _, p := range s.Spec.Ports {
				if address := net.JoinHostPort(s.Spec.ClusterIP, fmt.Sprint(p.Port)); !listening[address] {
					listening[address] = true
					reportUnlessDone(c.t, "listen on "+address, c.listenForService(s.Spec.ClusterIP, p.Port))
				}
			}
		}
	})
}

func (c *cluster) listenForService(ip string, port int) error {
	if _, err := output(ipBatch("address replace " + ip + "/32 dev lo")); err != nil {
		return err
	}
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.ParseIP(ip), Port: port})
	if err != nil {
		return err
	}
	context.AfterFunc(c.t.Context(), func() { listener.Close() })
	c.tasks.Go(func() {
		for {
			client, err := listener.AcceptTCP()
			if err != nil {
				reportUnlessDone(c.t, "accept a connection to a Service", err)
				return
			}
			c.tasks.Go(func() { forward(c.t.Context(), client, c.backendsAt(ip, port)) })
		}
	})
	return nil
}

// backendsAt returns the backends of the Service that now has this address.
func (c *cluster) backendsAt(ip string, port int) []string {
	for _, s := range c.services.list() {
		for _, p := range s.Spec.Ports {
			if s.Spec.ClusterIP == ip && p.Port == port {
				return c.backends(s.Metadata.Namespace, s.Metadata.Name, p.Name)
			}
		}
	}
	return nil
}

// forward connects the client with one of the backends. If that fails, it closes the connection.
func forward(ctx context.Context, client *net.TCPConn, backends []string) {
	defer client.Close()
	if len(backends) == 0 {
		return
	}
	conn, err := (&net.Dialer{Timeout: 5 * time.Second}).DialContext(ctx, "tcp", backends[rand.N(len(backends))])
	if err != nil {
		return
	}
	server := conn.(*net.TCPConn)
	defer server.Close()
	stop := context.AfterFunc(ctx, func() { client.Close(); server.Close() })
	defer stop()
	relay := func(to, from *net.TCPConn) {
		_, _ = io.Copy(to, from) // the other side sees a failure as the end of the stream
		_ = to.CloseWrite()
	}
	var upstream sync.WaitGroup
	upstream.Go(func() { relay(server, client) })
	relay(client, server)
	upstream.Wait()
}
