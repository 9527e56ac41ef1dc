package kubernetes

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"strings"
	"sync"
	"syscall"
	"time"
)

// container starts, probes and restarts one container of a pod.
type container struct {
	containerSpec
	pod *pod

	mu      sync.Mutex
	status  containerStatus
	process *os.Process // nil unless it is running
	launch  launch
}

func newContainer(p *pod, spec containerSpec) *container {
	waiting := containerState{Waiting: &stateDetails{Reason: "ContainerCreating"}}
	return &container{containerSpec: spec, pod: p, status: containerStatus{Name: spec.Name, Image: spec.Image, State: waiting}}
}

func (c *container) update(f func(s *containerStatus)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f(&c.status)
}

func (c *container) snapshot() containerStatus {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.status
}

func (c *container) succeeded() bool {
	end := c.snapshot().State.Terminated
	return end != nil && end.ExitCode == 0
}

// kill ends the container abruptly, as the kernel does when memory runs out.
func (c *container) kill() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.process != nil {
		_ = c.process.Kill() // it may have just exited
	}
}

// execTarget is what a command needs to enter a running container.
type execTarget struct {
	Launch launch
	PID    int
}

func (c *container) target() (execTarget, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.process == nil {
		return execTarget{}, fmt.Errorf("container %s of %s is not running", c.Name, c.pod.Metadata.Name)
	}
	return execTarget{c.launch, c.process.Pid}, nil
}

func (c *container) exec(ctx context.Context, args ...string) (string, error) {
	target, err := c.target()
	if err != nil {
		return "", err
	}
	return target.Launch.exec(ctx, target.PID, args)
}

// supervise runs the container until the restart policy lets it end, or until ctx ends.
func (c *container) supervise(ctx context.Context, policy string) {
	for delay := time.Duration(0); pause(ctx, delay); delay = min(2*delay+time.Second, 5*time.Second) {
		if err := c.runOnce(ctx); err != nil {
			c.update(func(s *containerStatus) {
				if s.State.Waiting == nil || s.State.Waiting.Message != err.Error() {
					c.pod.record("%s cannot start: %v", c.Name, err)
				}
				s.State = containerState{Waiting: &stateDetails{Reason: "CreateContainerError", Message: err.Error()}}
			})
			continue
		}
		if ctx.Err() != nil || policy == "Never" || policy == "OnFailure" && c.succeeded() {
			return
		}
		c.update(func(s *containerStatus) {
			s.LastState, s.State = s.State, containerState{Waiting: &stateDetails{Reason: "CrashLoopBackOff"}}
		})
	}
}

// runOnce starts the container and waits until it has exited. An error means that it did not start.
func (c *container) runOnce(ctx context.Context) error {
	if c.pod.kubelet.fault(c.pod.Metadata).down {
		return errors.New("the machine is down")
	}
	_ = c.pod.syncVolumes(ctx) // a volume keeps its files if its source is gone
	l, err := c.prepare()
	if err != nil {
		return err
	}
	log, err := os.OpenFile(c.pod.logPath(c.Name), os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o644)
	if err != nil {
		return err
	}
	defer log.Close()
	cmd, err := l.start(log)
	if err != nil {
		return err
	}
	started := time.Now()
	c.pod.record("%s started", c.Name)
	c.update(func(s *containerStatus) {
		c.process, c.launch, s.State = cmd.Process, l, containerState{Running: &stateDetails{StartedAt: started}}
		if s.LastState.Terminated != nil {
			s.RestartCount++
		}
	})

	alive, exited := context.WithCancel(c.pod.cluster.t.Context())
	wanted, stop := context.WithCancel(ctx)
	var helpers sync.WaitGroup
	helpers.Go(func() { c.monitor(alive, stop) })
	helpers.Go(func() {
		<-wanted.Done()
		c.terminate(alive, cmd.Process)
	})
	_ = cmd.Wait() // the exit code is reported below
	exited()
	stop()
	helpers.Wait()

	end := c.describeExit(l, cmd.ProcessState.Sys().(syscall.WaitStatus))
	end.StartedAt = started
	c.pod.record("%s exited with status %d", c.Name, end.ExitCode)
	c.update(func(s *containerStatus) {
		c.process, s.Ready, s.Started, s.State = nil, false, false, containerState{Terminated: end}
	})
	return nil
}

func (c *container) describeExit(l launch, status syscall.WaitStatus) *stateDetails {
	message, _ := os.ReadFile(terminationLog(l))
	end := &stateDetails{Reason: "Completed", Message: string(message), ExitCode: status.ExitStatus(), FinishedAt: time.Now()}
	if status.Signaled() {
		end.ExitCode = 128 + int(status.Signal())
	}
	if end.ExitCode != 0 {
		end.Reason = "Error"
		if end.Message == "" && c.TerminationMessagePolicy == "FallbackToLogsOnError" {
			end.Message = tail(c.pod.logPath(c.Name), 2048)
		}
	}
	return end
}

// tail returns the end of a file.
func tail(path string, maxBytes int) string {
	data, _ := os.ReadFile(path)
	return string(data[max(0, len(data)-maxBytes):])
}

// terminate runs the preStop hook, sends SIGTERM, and sends SIGKILL once the grace period is over.
func (c *container) terminate(alive context.Context, process *os.Process) {
	object, _ := c.pod.current()
	seconds := *cmp.Or(object.Metadata.DeletionGracePeriodSeconds, &c.pod.Spec.TerminationGracePeriodSeconds)
	grace, cancel := context.WithTimeout(alive, time.Duration(seconds)*time.Second)
	defer cancel()
	if grace.Err() == nil {
		c.pod.record("stopping %s", c.Name)
		if hook := c.Lifecycle.PreStop; hook != nil {
			if err := c.handle(grace, *hook); err != nil {
				c.pod.record("the preStop hook failed: %v", err)
			}
		}
		_ = process.Signal(syscall.SIGTERM) // it may have just exited
	}
	<-grace.Done()
	_ = process.Kill()
}

// monitor runs the postStart hook and the probes while the container is alive. It calls stop to restart it.
func (c *container) monitor(alive context.Context, stop func()) {
	fail := func(what string, err error) {
		if alive.Err() == nil {
			c.pod.record("the %s of %s failed: %v", what, c.Name, err)
			stop()
		}
	}
	if hook := c.Lifecycle.PostStart; hook != nil {
		// The runtime needs a moment to set up the container's root.
		if pause(alive, time.Second) {
			if err := c.handle(alive, *hook); err != nil {
				fail("postStart hook", err)
				return
			}
		}
	}
	if c.StartupProbe != nil {
		err := alive.Err()
		c.probe(alive, *c.StartupProbe, func(result error) bool { err = result; return false })
		if err != nil || alive.Err() != nil {
			fail("startup probe", err)
			return
		}
	}
	c.update(func(s *containerStatus) { s.Started, s.Ready = true, c.ReadinessProbe == nil })
	var probes sync.WaitGroup
	defer probes.Wait()
	if c.ReadinessProbe != nil {
		probes.Go(func() {
			c.probe(alive, *c.ReadinessProbe, func(err error) bool {
				c.update(func(s *containerStatus) {
					if s.Ready && err != nil {
						c.pod.record("the readiness probe of %s failed: %v", c.Name, err)
					}
					s.Ready = err == nil
				})
				return true
			})
		})
	}
	if c.LivenessProbe != nil {
		c.probe(alive, *c.LivenessProbe, func(err error) bool {
			if err != nil {
				fail("liveness probe", err)
			}
			return err == nil
		})
	}
}

// probe repeats a probe, and passes each result that has reached its threshold to report until that returns false.
func (c *container) probe(ctx context.Context, p probe, report func(error) bool) {
	successes, failures := 0, 0
	for delay := max(p.InitialDelaySeconds, 1); pause(ctx, time.Duration(delay)*time.Second); delay = p.PeriodSeconds {
		attempt, cancel := context.WithTimeout(ctx, time.Duration(p.TimeoutSeconds)*time.Second)
		err := c.handle(attempt, p.handler)
		cancel()
		if err == nil {
			successes, failures = successes+1, 0
		} else {
			successes, failures = 0, failures+1
		}
		if ctx.Err() != nil || (successes >= p.SuccessThreshold || failures >= p.FailureThreshold) && !report(err) {
			return
		}
	}
}

// handle runs the action of a probe or hook.
func (c *container) handle(ctx context.Context, h handler) error {
	switch {
	case h.Exec != nil:
		_, err := c.exec(ctx, h.Exec.Command...)
		return err
	case h.Sleep != nil:
		pause(ctx, time.Duration(h.Sleep.Seconds)*time.Second)
		return nil
	case h.TCPSocket != nil:
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", c.address(string(h.TCPSocket.Port)))
		if err != nil {
			return err
		}
		return conn.Close()
	case h.HTTPGet != nil:
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+c.address(string(h.HTTPGet.Port))+h.HTTPGet.Path, nil)
		if err != nil {
			return err
		}
		resp, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(req)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		if resp.StatusCode >= 400 {
			return fmt.Errorf("GET %s: %s", h.HTTPGet.Path, resp.Status)
		}
		return nil
	}
	return errors.New("this type of handler is not simulated")
}

// address returns the pod's address with a port, given as a JSON number or name.
func (c *container) address(port string) string {
	for _, p := range c.Ports {
		if p.Name == strings.Trim(port, `"`) {
			port = fmt.Sprint(p.ContainerPort)
		}
	}
	return net.JoinHostPort(c.pod.network.address, port)
}
