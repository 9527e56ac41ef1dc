package kubernetes

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/miekg/dns"
	"golang.org/x/sys/unix"
)

// The test's network namespace has these addresses, and no route to anywhere but the pods.
const (
	gatewayAddress = "10.244.0.1" // also the address of the nodes, the mail client and the next hop
	apiAddress     = "10.96.0.1"
	dnsAddress     = "10.96.0.10"
)

// ipBatch returns a command that runs one ip command for each line.
func ipBatch(lines ...string) *exec.Cmd {
	cmd := exec.Command("ip", "-batch", "-")
	cmd.Stdin = strings.NewReader(strings.Join(lines, "\n") + "\n")
	return cmd
}

func createBridge(t *testing.T) {
	_, err := output(ipBatch("link set lo up", "address add "+apiAddress+"/32 dev lo", "address add "+dnsAddress+"/32 dev lo",
		"link add name pods address 02:00:00:00:00:01 type bridge", "address add "+gatewayAddress+"/16 dev pods", "link set pods up"))
	must(t, err)
}

// podNetwork is the network namespace of a pod.
type podNetwork struct {
	address string
	link    string // the bridge's end of the pod's interface
	path    string // a bind mount of the namespace
}

// createPodNetwork connects a new namespace to the bridge. Each serial number gets its own address.
func createPodNetwork(path string, serial int) (podNetwork, error) {
	n := podNetwork{address: fmt.Sprintf("10.244.%d.%d", 1+serial/250, 1+serial%250), link: fmt.Sprint("pod", serial), path: path}
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		return n, err
	}
	err := onOwnThread(func() error {
		if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
			return err
		}
		if err := unix.Mount("/proc/thread-self/ns/net", path, "", unix.MS_BIND, ""); err != nil {
			return err
		}
		// The test is process 1 of its PID namespace.
		_, err := output(ipBatch("link set lo up", "link add name eth0 type veth peer name "+n.link+" netns 1",
			"address add "+n.address+"/16 dev eth0", "link set eth0 up", "route add default via "+gatewayAddress))
		return err
	})
	if err == nil {
		_, err = output(ipBatch("link set " + n.link + " master pods up"))
	}
	return n, err
}

func (n podNetwork) remove() error {
	if _, err := output(ipBatch("link delete " + n.link)); err != nil {
		return err
	}
	return syscall.Unmount(n.path, syscall.MNT_DETACH)
}

// startDNS serves the names of Services. Any other name does not exist.
func (c *cluster) startDNS() {
	conn, err := net.ListenPacket("udp", dnsAddress+":53")
	must(c.t, err)
	server := &dns.Server{PacketConn: conn, Handler: dns.HandlerFunc(func(w dns.ResponseWriter, query *dns.Msg) {
		reply, question := new(dns.Msg).SetReply(query), query.Question[0]
		reply.Authoritative, reply.RecursionAvailable = true, true
		addresses := c.resolve(strings.ToLower(question.Name))
		if len(addresses) == 0 {
			reply.Rcode = dns.RcodeNameError
		}
		if question.Qtype == dns.TypeA {
			for _, address := range addresses {
				header := dns.RR_Header{Name: question.Name, Rrtype: dns.TypeA, Class: dns.ClassINET, Ttl: 5}
				reply.Answer = append(reply.Answer, &dns.A{Hdr: header, A: net.ParseIP(address)})
			}
		}
		_ = w.WriteMsg(reply) // the client retries
	})}
	c.tasks.Go(func() { reportUnlessDone(c.t, "serve DNS", server.ActivateAndServe()) })
	c.t.Cleanup(func() { conn.Close() })
}

// resolve returns the addresses of a Service, such as the API server's, or of a pod behind a headless Service.
func (c *cluster) resolve(name string) (addresses []string) {
	if name == "kubernetes.default.svc.cluster.local." {
		return []string{apiAddress}
	}
	for _, s := range c.services.list() {
		if s.hasAddress() && name == s.Metadata.Name+"."+s.Metadata.Namespace+".svc.cluster.local." {
			return []string{s.Spec.ClusterIP}
		}
	}
	for _, slice := range c.endpoints.list() {
		if _, headless := slice.Metadata.Labels["service.kubernetes.io/headless"]; !headless {
			continue
		}
		service := slice.Metadata.Labels["kubernetes.io/service-name"] + "." + slice.Metadata.Namespace + ".svc.cluster.local."
		for _, e := range slice.Endpoints {
			if e.Conditions.Ready && (name == service || name == e.Hostname+"."+service) {
				addresses = append(addresses, e.Addresses...)
			}
		}
	}
	return addresses
}

// backends returns the HOST:PORT addresses to which a Service would route a connection to the named port.
func (c *cluster) backends(namespace, service, port string) (addresses []string) {
	for _, slice := range c.endpoints.list() {
		if slice.Metadata.Namespace != namespace || slice.Metadata.Labels["kubernetes.io/service-name"] != service {
			continue
		}
		for _, p := range slice.Ports {
			for _, e := range slice.Endpoints {
				if p.Name == port && e.Conditions.Ready {
					addresses = append(addresses, fmt.Sprintf("%s:%d", e.Addresses[0], p.Port))
				}
			}
		}
	}
	return addresses
}
