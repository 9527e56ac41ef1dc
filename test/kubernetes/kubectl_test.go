package kubernetes

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
)

// The simulated kubelet has no streaming API, so a wrapper around kubectl implements "kubectl exec". It looks up
// the container at this address, in the test's network namespace.
const execTargetsAddress = "127.0.0.1:10255"

// installKubectlWrapper puts the wrapper in the cluster's directory bin.
func (c *cluster) installKubectlWrapper() {
	kubectl, err := exec.LookPath("kubectl")
	must(c.t, err)
	must(c.t, os.MkdirAll(c.path("bin"), 0o755))
	// The test is process 1 of its PID namespace.
	wrapper := "#!/bin/sh\nexport " + kubectlVariable + "=" + shellQuote(kubectl) + "\nexec /proc/1/exe \"$@\"\n"
	must(c.t, os.WriteFile(c.path("bin", "kubectl"), []byte(wrapper), 0o755))
	c.kubelet.serveExecTargets()
}

// serveExecTargets serves the execTarget of each running container as JSON.
func (k *kubelet) serveExecTargets() {
	c := k.cluster
	listener, err := net.Listen("tcp", execTargetsAddress)
	must(c.t, err)
	mux := http.NewServeMux()
	mux.HandleFunc("GET /{namespace}/{pod}/{container}", func(w http.ResponseWriter, r *http.Request) {
		target, err := k.findTarget(r.PathValue("namespace"), r.PathValue("pod"), r.PathValue("container"))
		if err != nil {
			http.Error(w, err.Error(), http.StatusNotFound)
			return
		}
		_ = json.NewEncoder(w).Encode(target) // the client reports a broken response
	})
	server := &http.Server{Handler: mux}
	c.tasks.Go(func() { reportUnlessDone(c.t, "serve exec targets", server.Serve(listener)) })
	c.t.Cleanup(func() { server.Close() })
}

func (k *kubelet) findTarget(namespace, podName, containerName string) (execTarget, error) {
	p := k.pod(namespace, podName)
	if p == nil {
		return execTarget{}, fmt.Errorf("pod %s has not been scheduled", podName)
	}
	for _, c := range slices.Concat(p.initContainers, p.containers) {
		if c.Name == containerName {
			return c.target()
		}
	}
	return execTarget{}, fmt.Errorf("pod %s has no container %s", podName, containerName)
}

// wrapKubectl runs "kubectl exec" itself and leaves all other commands to kubectl. It returns the exit status.
func wrapKubectl(kubectl string, args []string) int {
	var err error
	if verb, dashes := slices.Index(args, "exec"), slices.Index(args, "--"); verb >= 0 && verb < dashes && dashes < len(args)-1 {
		err = kubectlExec(kubectl, slices.Concat(args[:verb], args[verb+1:dashes]), args[dashes+1:])
	} else {
		err = syscall.Exec(kubectl, append([]string{"kubectl"}, args...), os.Environ())
	}
	if err == nil {
		return 0
	}
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && exit.Exited() { // the program has reported the error
		return exit.ExitCode()
	}
	fmt.Fprintln(os.Stderr, "error:", err)
	return 1
}

// kubectlExec runs a command in the container that the options of "kubectl exec" select.
func kubectlExec(kubectl string, options, command []string) error {
	var containerName string
	var stdin io.Reader
	get := exec.Command(kubectl, "get", "pods", "--output=json")
	for i := 0; i < len(options); i++ {
		switch name, value, hasValue := strings.Cut(options[i], "="); name {
		case "-i", "-it", "-ti", "--stdin":
			stdin = os.Stdin
		case "-t", "--tty", "-q", "--quiet": // no effect on the simulation
		case "-c", "--container":
			if containerName = value; !hasValue && i+1 < len(options) {
				i++
				containerName = options[i]
			}
		default: // the pod, and options such as the namespace
			get.Args = append(get.Args, strings.TrimPrefix(options[i], "pod/"))
		}
	}
	get.Stderr = os.Stderr
	data, err := get.Output()
	if err != nil {
		return err
	}
	var object podObject
	if err := json.Unmarshal(data, &object); err != nil {
		return err
	}
	if len(object.Spec.Containers) == 0 { // a list
		return errors.New("kubectl exec needs the name of one pod")
	}
	m := object.Metadata
	target, err := fetchTarget(m, cmp.Or(containerName, m.Annotations["kubectl.kubernetes.io/default-container"], object.Spec.Containers[0].Name))
	if err != nil {
		return err
	}
	return target.Launch.execWith(context.Background(), target.PID, command, func(cmd *exec.Cmd) error {
		cmd.Stdin, cmd.Stdout, cmd.Stderr = stdin, os.Stdout, os.Stderr
		return cmd.Run()
	})
}

func fetchTarget(pod metadata, containerName string) (target execTarget, err error) {
	resp, err := http.Get("http://" + execTargetsAddress + "/" + pod.Namespace + "/" + pod.Name + "/" + containerName)
	if err != nil {
		return target, err
	}
	defer resp.Body.Close()
	data, err := io.ReadAll(resp.Body)
	if err != nil {
		return target, err
	}
	if resp.StatusCode != http.StatusOK {
		return target, errors.New(strings.TrimSpace(string(data)))
	}
	err = json.Unmarshal(data, &target)
	return target, err
}
