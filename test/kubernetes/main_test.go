package kubernetes

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"quorumta/internal/testenv"
)

var (
	enabled = flag.Bool("kubernetes", false, "run the Helm chart against a Kubernetes control plane")
	project = flag.String("project", "../..", "source tree that holds the chart and the Dockerfile")
	logDir  = flag.String("logs", "", "directory for the logs; by default they are kept only after a failure")
	manual  = flag.Duration("manual", 0, "instead of running the scenarios, keep an empty Kubernetes cluster running for this long")
)

// releasedCommit is the release whose chart and image the upgrade starts from.
const releasedCommit = "28b0bacb"

// The test binary runs itself in three more roles, which these environment variables select.
const (
	// containerVariable holds the launch of a container, as JSON.
	containerVariable = "KUBERNETES_TEST_CONTAINER"
	// kubectlVariable holds the path of the real kubectl, for which the test binary stands in.
	kubectlVariable = "KUBERNETES_TEST_KUBECTL"
	// releasedVariable holds the released source tree. It is set only inside the private namespaces.
	releasedVariable = "KUBERNETES_TEST_RELEASED"
)

func TestMain(m *testing.M) {
	if launch := os.Getenv(containerVariable); launch != "" {
		fmt.Fprintln(os.Stderr, "start the container:", enterContainer(launch))
		os.Exit(128)
	}
	if kubectl := os.Getenv(kubectlVariable); kubectl != "" {
		os.Exit(wrapKubectl(kubectl, os.Args[1:]))
	}
	m.Run()
}

func TestKubernetes(t *testing.T) {
	if !*enabled {
		t.Skip(`run "make kubernetes"`)
	}
	if os.Getenv(releasedVariable) == "" {
		runInNamespaces(t)
		return
	}
	if *manual > 0 {
		serveManualCluster(t)
		return
	}
	c := startCluster(t)
	for _, in := range installations {
		t.Run(in.name, func(t *testing.T) {
			t.Parallel()
			in.run(newRelease(t, c, strings.ToLower(in.name)))
		})
	}
}

// runInNamespaces builds the binaries, which may need the network, and then runs the test again in private
// namespaces. The kernel ends all their processes and removes their mounts when that run ends.
func runInNamespaces(t *testing.T) {
	t.Cleanup(func() {
		if t.Skipped() {
			t.Error("the chart was not tested")
		}
	})
	requirePrograms(t)
	released := testenv.Checkout(t, releasedCommit)
	oldBinary := os.Getenv("COMPAT_PROGRAM")
	if oldBinary == "" {
		oldBinary = filepath.Join(t.TempDir(), "quorumta")
		testenv.BuildCheckout(t, released, oldBinary)
	}
	logs := *logDir
	if logs == "" {
		var err error
		logs, err = os.MkdirTemp("", "quorumta-kubernetes-")
		must(t, err)
	}
	ctx := t.Context()
	if *manual > 0 {
		ctx = manualContext(t)
	}
	cmd := exec.CommandContext(ctx, "/proc/self/exe", "-kubernetes", "-project", *project, "-logs", logs, "-manual", manual.String())
	for _, name := range []string{"test.run", "test.skip", "test.v", "test.parallel", "test.failfast", "test.timeout"} {
		cmd.Args = append(cmd.Args, "-"+name+"="+flag.Lookup(name).Value.String())
	}
	cmd.Env = append(os.Environ(), releasedVariable+"="+released, "COMPAT_PROGRAM="+oldBinary, "QUORUMTA_BIN="+testenv.Binary(t), "TMPDIR="+t.TempDir())
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags:   syscall.CLONE_NEWNET | syscall.CLONE_NEWPID,
		Unshareflags: syscall.CLONE_NEWNS, // also makes all mounts private
		Pdeathsig:    syscall.SIGKILL,
		Setpgid:      *manual > 0, // only this process receives Ctrl-C
	}
	runtime.LockOSThread() // Pdeathsig follows the thread
	defer runtime.UnlockOSThread()
	if err := cmd.Run(); err != nil && ctx.Err() == nil {
		t.Fatalf("%v; the logs are in %s", err, logs)
	}
	if *logDir == "" && *manual == 0 {
		must(t, os.RemoveAll(logs))
	}
}

func requirePrograms(t *testing.T) {
	for _, name := range []string{"etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler", "kubectl", "helm"} {
		if _, err := exec.LookPath(name); err != nil {
			t.Fatalf("%s is missing. Install the conda-forge packages etcd, kubernetes-server, kubernetes-client and kubernetes-helm, "+
				"and add their bin directory to PATH or pass it to make as KUBERNETES_BIN", name)
		}
	}
	testenv.RequireRoot(t, "creates namespaces and runs containers")
	testenv.RequireProgram(t, "iproute2", "ip")
	if exec.Command("ldd", testenv.RequireProgram(t, "busybox-static", "busybox")).Run() == nil {
		testenv.SkipMissing(t, "needs the Debian package busybox-static")
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// output runs a command and returns its standard output. An error includes all of its output.
func output(cmd *exec.Cmd) (string, error) {
	var stdout, stderr strings.Builder
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	if err := cmd.Run(); err != nil {
		return stdout.String(), fmt.Errorf("%s: %w\n%s%s", strings.Join(cmd.Args, " "), err, &stdout, &stderr)
	}
	return stdout.String(), nil
}

func mustRun(t *testing.T, name string, args ...string) string {
	t.Helper()
	out, err := output(exec.CommandContext(t.Context(), name, args...))
	must(t, err)
	return out
}

// waitLimit is generous, because it only ends a test that would otherwise hang.
const waitLimit = 4 * time.Minute

// waitFor polls until check succeeds.
func waitFor(t *testing.T, what string, check func() error) {
	t.Helper()
	for start := time.Now(); ; time.Sleep(min(100*time.Millisecond+time.Since(start)/10, time.Second)) {
		err := check()
		if err == nil {
			return
		}
		if time.Since(start) > waitLimit {
			t.Fatalf("timed out waiting for %s: %v", what, err)
		}
	}
}
