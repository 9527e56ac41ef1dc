package kubernetes

import (
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"
)

const kubeletPort = 10250

// kubelet runs the pods of all nodes.
type kubelet struct {
	cluster *cluster

	mu     sync.Mutex
	pods   []*pod           // all that were ever scheduled, oldest first
	faults map[string]fault // by NAMESPACE/NAME
}

// fault affects the pods of one name, including those that replace the current one.
type fault struct {
	down bool // containers cannot start
	slow bool // a new pod receives only one megabyte per second
}

func startKubelet(c *cluster) *kubelet {
	k := &kubelet{cluster: c, faults: map[string]fault{}}
	k.serveLogs()
	seen := map[string]bool{}
	c.repeat(100*time.Millisecond, func() {
		for _, object := range c.pods.list() {
			if object.Spec.NodeName == "" || seen[object.Metadata.UID] {
				continue
			}
			seen[object.Metadata.UID] = true
			p := newPod(k, object, len(seen))
			k.mu.Lock()
			k.pods = append(k.pods, p)
			k.mu.Unlock()
			c.tasks.Go(func() {
				reportUnlessDone(c.t, "run pod "+p.Metadata.Namespace+"/"+p.Metadata.Name, p.run(c.t.Context()))
			})
		}
	})
	return k
}

// addNode registers a node that is ready.
func (k *kubelet) addNode(name string, labels fields) error {
	labels["kubernetes.io/hostname"], labels["kubernetes.io/os"] = name, "linux"
	resources := fields{"cpu": "64", "memory": "256Gi", "pods": "110"}
	return k.cluster.api.call(k.cluster.t.Context(), http.MethodPost, "/api/v1/nodes", fields{
		"metadata": fields{"name": name, "labels": labels},
		"status": fields{
			"capacity": resources, "allocatable": resources,
			"conditions":      []fields{{"type": "Ready", "status": "True"}},
			"addresses":       []fields{{"type": "InternalIP", "address": gatewayAddress}},
			"daemonEndpoints": fields{"kubeletEndpoint": fields{"Port": kubeletPort}},
		},
	})
}

// pod returns the newest pod of this name, or nil.
func (k *kubelet) pod(namespace, name string) *pod {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, p := range slices.Backward(k.pods) {
		if p.Metadata.Namespace == namespace && p.Metadata.Name == name {
			return p
		}
	}
	return nil
}

func (k *kubelet) setFault(namespace, name string, f fault) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.faults[namespace+"/"+name] = f
}

func (k *kubelet) fault(m metadata) fault {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.faults[m.Namespace+"/"+m.Name]
}

// serveLogs serves container logs to the API server. Helm prints those of a failed hook.
func (k *kubelet) serveLogs() {
	c := k.cluster
	cert, err := tls.X509KeyPair(selfSigned(c.t, "kubelet"))
	must(c.t, err)
	listener, err := tls.Listen("tcp", net.JoinHostPort(gatewayAddress, fmt.Sprint(kubeletPort)), &tls.Config{Certificates: []tls.Certificate{cert}})
	must(c.t, err)
	mux := http.NewServeMux()
	mux.HandleFunc("GET /containerLogs/{namespace}/{pod}/{container}", func(w http.ResponseWriter, r *http.Request) {
		if p := k.pod(r.PathValue("namespace"), r.PathValue("pod")); p != nil {
			http.ServeFile(w, r, p.logPath(r.PathValue("container")))
		} else {
			http.NotFound(w, r)
		}
	})
	server := &http.Server{Handler: mux}
	c.tasks.Go(func() { reportUnlessDone(c.t, "serve logs", server.Serve(listener)) })
	c.t.Cleanup(func() { server.Close() })
}

// timelinePath returns the file in which record notes the events of a namespace.
func timelinePath(namespace string) string { return filepath.Join(*logDir, namespace, "timeline.log") }

// record appends a line to a namespace's timeline.
func (c *cluster) record(namespace, format string, args ...any) {
	_ = os.MkdirAll(filepath.Join(*logDir, namespace), 0o755) // OpenFile reports a failure
	f, err := os.OpenFile(timelinePath(namespace), os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o644)
	if err == nil {
		defer f.Close()
		_, err = fmt.Fprintln(f, time.Now().Format("15:04:05.0"), fmt.Sprintf(format, args...))
	}
	reportUnlessDone(c.t, "write the timeline", err)
}
