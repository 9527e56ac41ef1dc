package kubernetes

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"
)

// pod runs the containers of one pod and reports their status.
type pod struct {
	podObject // as it was scheduled
	cluster   *cluster
	kubelet   *kubelet
	serial    int
	dir       string
	network   podNetwork // set before any container starts

	initContainers, containers []*container

	volumesMu sync.Mutex
	volumes   map[string]volume
	token     string

	reported podStatus // owned by run
}

func newPod(k *kubelet, object podObject, serial int) *pod {
	p := &pod{podObject: object, cluster: k.cluster, kubelet: k, serial: serial, dir: k.cluster.path("pods", object.Metadata.UID), volumes: map[string]volume{}}
	for _, spec := range object.Spec.InitContainers {
		p.initContainers = append(p.initContainers, newContainer(p, spec))
	}
	for _, spec := range object.Spec.Containers {
		p.containers = append(p.containers, newContainer(p, spec))
	}
	return p
}

func (p *pod) record(format string, args ...any) {
	p.cluster.record(p.Metadata.Namespace, "%s: %s", p.Metadata.Name, fmt.Sprintf(format, args...))
}

func (p *pod) logPath(container string) string {
	return filepath.Join(*logDir, p.Metadata.Namespace, fmt.Sprintf("%s.%d.%s.log", p.Metadata.Name, p.serial, container))
}

// current returns the pod as the API server has it now, and whether it is still meant to run.
func (p *pod) current() (podObject, bool) {
	object, ok := p.cluster.pods.get(p.Metadata.Namespace, p.Metadata.Name)
	if !ok || object.Metadata.UID != p.Metadata.UID {
		object = p.podObject
		object.Metadata.DeletionGracePeriodSeconds = new(0)
		return object, false
	}
	return object, object.Metadata.DeletionTimestamp == nil
}

// run runs the pod until it has been deleted or the test ends.
func (p *pod) run(ctx context.Context) error {
	p.record("scheduled to %s", p.Spec.NodeName)
	if err := p.createSandbox(); err != nil {
		return err
	}
	running, terminate := context.WithCancel(ctx)
	defer terminate()
	done := make(chan struct{})
	go func() {
		defer close(done)
		p.runContainers(running)
	}()
	var err error
	for finished := false; !finished; {
		select {
		case <-done:
			finished = true
		case <-time.After(100 * time.Millisecond):
		}
		if _, wanted := p.current(); !wanted {
			terminate()
		}
		err = cmp.Or(err, p.report(ctx, finished))
	}
	err = errors.Join(err, p.network.remove(), os.RemoveAll(p.dir))
	for _, wanted := p.current(); wanted && pause(ctx, 100*time.Millisecond); {
		_, wanted = p.current()
	}
	p.record("deleted")
	return errors.Join(err, p.call(ctx, http.MethodDelete, "", fields{"gracePeriodSeconds": 0, "preconditions": fields{"uid": p.Metadata.UID}}))
}

// call changes the pod's object. It is no error if the object has been deleted or replaced.
func (p *pod) call(ctx context.Context, method, subresource string, body fields) error {
	path := objectPath(p.Metadata.Namespace, "pods", p.Metadata.Name)
	err := p.cluster.api.call(ctx, method, path+subresource, body)
	if err != nil {
		object, lookupErr := fetch[podObject](ctx, p.cluster.api, http.MethodGet, path, nil)
		if hasStatus(lookupErr, http.StatusNotFound) || lookupErr == nil && object.Metadata.UID != p.Metadata.UID {
			return nil
		}
	}
	return err
}

func (p *pod) hostname() string { return cmp.Or(p.Spec.Hostname, p.Metadata.Name) }

// createSandbox creates the network, and the files that a runtime adds to /etc.
func (p *pod) createSandbox() (err error) {
	if err := os.MkdirAll(p.dir, 0o755); err != nil {
		return err
	}
	if p.network, err = createPodNetwork(filepath.Join(p.dir, "network"), p.serial); err != nil {
		return err
	}
	if p.kubelet.fault(p.Metadata).slow {
		if _, err := output(exec.Command("tc", "qdisc", "add", "dev", p.network.link,
			"root", "tbf", "rate", "8mbit", "burst", "64k", "latency", "50ms")); err != nil {
			return err
		}
	}
	domain, names := p.Metadata.Namespace+".svc.cluster.local", p.hostname()
	if p.Spec.Subdomain != "" {
		names = fmt.Sprintf("%s.%s.%s %[1]s", names, p.Spec.Subdomain, domain)
	}
	return errors.Join(
		os.WriteFile(filepath.Join(p.dir, "hosts"), fmt.Appendf(nil, "127.0.0.1 localhost\n%s %s\n", p.network.address, names), 0o644),
		os.WriteFile(filepath.Join(p.dir, "resolv.conf"),
			fmt.Appendf(nil, "search %s svc.cluster.local cluster.local\nnameserver %s\noptions ndots:5\n", domain, dnsAddress), 0o644))
}

// runContainers runs the init containers in order and then the others. It returns when all have exited and none will restart.
func (p *pod) runContainers(ctx context.Context) {
	for last := ""; ; {
		err := p.syncVolumes(ctx)
		if err == nil {
			break
		}
		if err.Error() != last {
			last = err.Error()
			p.record("waiting: %s", last)
		}
		if !pause(ctx, 500*time.Millisecond) {
			return
		}
	}
	// Sidecars and volume updates outlast the other containers.
	background, stop := context.WithCancel(context.WithoutCancel(ctx))
	var helpers, main sync.WaitGroup
	defer helpers.Wait()
	defer stop()
	helpers.Go(func() {
		for pause(background, time.Second) {
			_ = p.syncVolumes(background) // a volume keeps its files if its source is gone
		}
	})
	for _, c := range p.initContainers {
		if c.RestartPolicy == "Always" {
			helpers.Go(func() { c.supervise(background, "Always") })
			for !c.snapshot().Started {
				if !pause(ctx, 100*time.Millisecond) {
					return
				}
			}
		} else if c.supervise(ctx, strings.Replace(p.Spec.RestartPolicy, "Always", "OnFailure", 1)); !c.succeeded() {
			return
		}
	}
	for _, c := range p.containers {
		main.Go(func() { c.supervise(ctx, p.Spec.RestartPolicy) })
	}
	main.Wait()
}

// report sends the pod's status if it has changed.
func (p *pod) report(ctx context.Context, finished bool) error {
	now := time.Now()
	status := podStatus{Phase: "Pending", PodIP: p.network.address, StartTime: cmp.Or(p.reported.StartTime, now)}
	initialized, ready, succeeded := true, !finished, true
	for _, c := range p.initContainers {
		s, sidecar := c.snapshot(), c.RestartPolicy == "Always"
		initialized = initialized && (c.succeeded() || sidecar && (s.Started || s.RestartCount > 0))
		ready = ready && (!sidecar || s.Ready)
		status.InitContainerStatuses = append(status.InitContainerStatuses, s)
	}
	for _, c := range p.containers {
		s := c.snapshot()
		ready, succeeded = ready && s.Ready, succeeded && c.succeeded()
		if s.State.Waiting == nil || s.LastState.Terminated != nil {
			status.Phase = "Running"
		}
		status.ContainerStatuses = append(status.ContainerStatuses, s)
	}
	if finished {
		status.Phase = map[bool]string{true: "Succeeded", false: "Failed"}[succeeded]
	}
	object, _ := p.current()
	gatesOpen := true
	for _, gate := range p.Spec.ReadinessGates {
		gatesOpen = gatesOpen && object.hasCondition(gate.ConditionType)
	}
	values := map[string]bool{"Initialized": initialized, "ContainersReady": ready, "Ready": ready && gatesOpen}
	for i, kind := range slices.Sorted(maps.Keys(values)) {
		c := condition{kind, map[bool]string{true: "True", false: "False"}[values[kind]], now}
		if old := p.reported.Conditions; old != nil && old[i].Status == c.Status {
			c = old[i]
		} else if kind == "Ready" && old != nil {
			p.record("Ready is %s", c.Status)
		}
		status.Conditions = append(status.Conditions, c)
	}
	if reflect.DeepEqual(status, p.reported) {
		return nil
	}
	p.reported = status
	return p.call(ctx, http.MethodPatch, "/status", fields{"metadata": fields{"uid": p.Metadata.UID}, "status": status})
}

// field returns a value of the downward API.
func (p *pod) field(path string) (string, bool) {
	object, _ := p.current()
	m := object.Metadata
	for prefix, values := range map[string]map[string]string{"metadata.labels": m.Labels, "metadata.annotations": m.Annotations} {
		if key, ok := strings.CutPrefix(path, prefix+"['"); ok {
			return values[strings.TrimSuffix(key, "']")], true
		}
		if path == prefix {
			var lines []string
			for _, key := range slices.Sorted(maps.Keys(values)) {
				lines = append(lines, fmt.Sprintf("%s=%q", key, values[key]))
			}
			return strings.Join(lines, "\n"), true
		}
	}
	value, ok := map[string]string{
		"metadata.name": m.Name, "metadata.namespace": m.Namespace, "metadata.uid": m.UID,
		"spec.nodeName": p.Spec.NodeName, "spec.serviceAccountName": p.Spec.ServiceAccountName,
		"status.podIP": p.network.address, "status.hostIP": gatewayAddress,
	}[path]
	return value, ok
}
