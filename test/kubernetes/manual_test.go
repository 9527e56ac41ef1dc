package kubernetes

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"quorumta/internal/testenv"
	"quorumta/smtp/smtptest"
)

const sinkAddress = gatewayAddress + ":2525"

// instructions takes the log directory, the source tree and the released source tree.
const instructions = `
Kubernetes is running. As root, run a command in its network, or omit the command to get a shell:

    %[1]s/enter.sh kubectl get nodes
    %[1]s/enter.sh helm -n relay install mail %[2]s/deploy/kubernetes/chart --create-namespace --set image.tag=` + currentTag + ` --wait

Image     quorumta:` + currentTag + `
          The chart in %[3]s/deploy/kubernetes/chart is an older release, for quorumta:` + releasedTag + `.
Machines  Three, in three zones. More than three nodes need the value shareMachines=true.
Service   mail.relay.svc, port 25, after that installation. Pods see every client as ` + gatewayAddress + `.
Next hop  ` + sinkAddress + ` accepts all mail, and stores it in %[1]s/received.d. The Internet is unreachable.
Logs      %[1]s/NAMESPACE

The kubelet is simulated. "kubectl exec" needs the name of a pod and allocates no terminal. "kubectl logs" prints
the whole log, whatever its options. "kubectl attach", "cp" and "port-forward" do not work.
`

// enterScript takes the ID of the test's process, a file that only its mount namespace has, and the environment.
const enterScript = `#!/bin/sh
if [ ! -e /proc/%[1]s/root%[2]s ]; then
	echo "the cluster has stopped, or you are not root" >&2
	exit 1
fi
[ $# -gt 0 ] || set -- "${SHELL:-sh}"
exec nsenter --target %[1]s --mount --net --pid -- env -i -C "$PWD" TERM="$TERM" %[3]s "$@"
`

// manualContext returns a context that ends at a signal, or after the time that -manual gives.
func manualContext(t *testing.T) context.Context {
	testenv.RequireProgram(t, "util-linux", "nsenter")
	if deadline, ok := t.Deadline(); ok && time.Until(deadline) < *manual {
		t.Fatalf("-manual=%v needs a longer -timeout", *manual)
	}
	ctx, stop := signal.NotifyContext(t.Context(), os.Interrupt, syscall.SIGTERM)
	t.Cleanup(stop)
	ctx, cancel := context.WithTimeout(ctx, *manual)
	t.Cleanup(cancel)
	fmt.Printf("Starting Kubernetes for %v. To stop it sooner, press Ctrl-C or run: kill %d\n", *manual, os.Getpid())
	return ctx
}

// serveManualCluster runs a cluster without any release until the parent process kills this one.
func serveManualCluster(t *testing.T) {
	pid, err := os.Readlink("/proc/self") // as seen from outside, until startCluster replaces /proc
	must(t, err)
	logs, err := filepath.Abs(*logDir)
	must(t, err)
	source, err := filepath.Abs(*project)
	must(t, err)

	c := startCluster(t)
	for i := range 3 {
		must(t, c.kubelet.addNode(fmt.Sprint("machine-", i), fields{"topology.kubernetes.io/zone": fmt.Sprint("zone-", i)}))
	}
	c.startServiceProxy()
	c.startFileSink(filepath.Join(logs, "received.d"))
	c.writeEnterScript(filepath.Join(logs, "enter.sh"), pid)
	must(t, os.WriteFile(c.path("resolv.conf"), []byte("search svc.cluster.local cluster.local\nnameserver "+dnsAddress+"\noptions ndots:5\n"), 0o644))
	must(t, syscall.Mount(c.path("resolv.conf"), "/etc/resolv.conf", "", syscall.MS_BIND, "")) // in the private mount namespace

	text := fmt.Sprintf(instructions, logs, source, os.Getenv(releasedVariable))
	must(t, os.WriteFile(filepath.Join(logs, "README.txt"), []byte(text), 0o644))
	fmt.Print(text)
	<-t.Context().Done()
}

// writeEnterScript writes the script that runs a command in the test's namespaces, with kubectl and Helm configured.
func (c *cluster) writeEnterScript(path, pid string) {
	t := c.t
	must(t, os.MkdirAll(c.path("home"), 0o700))
	env := fmt.Sprintf("KUBECONFIG=%s HOME=%s PATH=%s",
		shellQuote(c.path("kubeconfig")), shellQuote(c.path("home")), shellQuote(c.path("bin")+":"+os.Getenv("PATH")))
	must(t, os.WriteFile(path, fmt.Appendf(nil, enterScript, pid, shellQuote(c.path("kubeconfig")), env), 0o755))
}

func shellQuote(word string) string { return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'" }

// startFileSink serves a next hop that stores each message in dir.
func (c *cluster) startFileSink(dir string) {
	must(c.t, os.MkdirAll(dir, 0o755))
	listener, err := net.Listen("tcp", sinkAddress)
	must(c.t, err)
	hop := &smtptest.NextHop{SMTPUTF8: true, Discard: true, OnData: func(m smtptest.Message) error { return saveMessage(dir, m) }}
	hop.Serve(c.t, listener)
}

// saveMessage writes m to a new file in dir, with its envelope as the first header fields.
func saveMessage(dir string, m smtptest.Message) error {
	envelope := "Return-Path: <" + m.From + ">\r\n"
	for _, to := range m.To {
		envelope += "Envelope-To: <" + to + ">\r\n"
	}
	name := time.Now().Format("20060102T150405.000000000") + ".eml"
	return os.WriteFile(filepath.Join(dir, name), []byte(envelope+m.Content), 0o644)
}
