package container

import (
	"crypto/tls"
	"fmt"
	"net"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/emersion/go-smtp"

	"quorumta/bench/inject"
	"quorumta/internal/testenv"
	"quorumta/smtp/smtptest"
)

const (
	source = "/run/engine/source"
	login  = "relay@corp.example"
	// password would change if it were parsed as YAML, as a template or by a shell.
	password = `open "sesame": ${env.HOME} \n #*`
	// waitLimit only ends a test that would otherwise hang.
	waitLimit = 3 * time.Minute
)

// The network namespaces of two clients.
const (
	localhost = "/proc/1/ns/net"
	stranger  = "/run/netns/stranger"
)

// host is one user's view of the engine's host, which also runs the smarthost.
type host struct {
	t *testing.T
	// user is the program that runs a command as the user, and dir is the working directory.
	user, dir string
	// application is the network namespace of a second container, once that runs.
	application string
	smarthost   smtptest.NextHop
	// deferring makes the smarthost defer all mail.
	deferring atomic.Bool
}

func requireEngine(t *testing.T) {
	if os.Getenv("ENGINE_STATE") == "" {
		t.Skip(`run "make container"`)
	}
}

// newHost starts the smarthost. The user's containers and volumes are removed when the test ends.
func newHost(t *testing.T, user string) *host {
	h := &host{t: t, user: user, dir: "/"}
	h.dir = strings.TrimSpace(h.run("mktemp -d -p /var/tmp"))
	cert, err := tls.LoadX509KeyPair("/run/engine/smarthost.pem", "/run/engine/smarthost.key")
	if err != nil {
		t.Fatal(err)
	}
	h.smarthost.TLS = &tls.Config{Certificates: []tls.Certificate{cert}}
	h.smarthost.OnLogin = func(user, given string) error {
		if user != login || given != password {
			t.Errorf("the smarthost got the credentials %q and %q", user, given)
		}
		return nil
	}
	h.smarthost.OnMail = func(smtptest.Message) error {
		if h.deferring.Load() {
			return smtptest.ReplyError("451 4.3.0 Try again later")
		}
		return nil
	}
	for _, address := range []string{"192.0.2.1:25", "192.0.2.1:587"} {
		listener, err := net.Listen("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		h.smarthost.Serve(t, listener)
	}
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(h.try("docker ps -aq | xargs -rn1 docker logs --tail 20"))
		}
		h.run("docker rm -af -t 0; docker volume rm -af")
	})
	return h
}

// manual returns the shell blocks in a section of the manual.
func manual(t *testing.T, page, heading string) (blocks []string) {
	text, err := os.ReadFile(source + "/docs/" + page)
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(text), "\n## "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n## ")
	for _, match := range regexp.MustCompile("(?s)```sh\n(.*?)\n```").FindAllStringSubmatch(section, -1) {
		blocks = append(blocks, strings.ReplaceAll(match[1], "\\\n", ""))
	}
	if len(blocks) == 0 {
		t.Fatalf("%s has no commands under %q", page, heading)
	}
	return blocks
}

// try runs a script as the user, and returns its output.
func (h *host) try(script string) (string, error) {
	cmd := exec.Command(h.user, "timeout", "10m", "bash", "-ec", script)
	cmd.Dir = h.dir
	cmd.Env = append(cmd.Environ(), "PASSWORD="+password)
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// run is like try for a script that must succeed.
func (h *host) run(script string) string {
	h.t.Helper()
	out, err := h.try(script)
	if err != nil {
		h.t.Fatalf("%s: %v\n%s", script, err, out)
	}
	return out
}

// wantFailure checks that a script fails with a message.
func (h *host) wantFailure(script, message string) {
	h.t.Helper()
	if out, err := h.try(script); err == nil || !strings.Contains(out, message) {
		h.t.Errorf("%s: got %v, want a failure with %q:\n%s", script, err, message, out)
	}
}

// await polls until a script succeeds.
func (h *host) await(script string) {
	h.t.Helper()
	testenv.Retry(h.t, waitLimit, time.Second, func() error {
		if out, err := h.try(script); err != nil {
			return fmt.Errorf("%s: %w\n%s", script, err, out)
		}
		return nil
	})
}

// start replaces the container relay. It runs a script that ends with the image's name, with further options.
func (h *host) start(script, options string) {
	h.t.Helper()
	options += " --mac-address 02:00:00:00:26:02" // keeps the ARP caches of the clients valid
	h.run("docker rm -f --ignore -t 0 relay; " + strings.TrimSuffix(script, "quorumta") + options + " quorumta")
	h.await("docker healthcheck run relay")
}

// send submits a message with the subject name to name@else.corp.example, from a network namespace.
func send(client, server, name string) error {
	return inject.InNamespace(client, func() error {
		c, err := smtp.Dial(server)
		if err != nil {
			return err
		}
		defer c.Close()
		return c.SendMail("app@corp.example", []string{name + "@else.corp.example"}, strings.NewReader("Subject: "+name+"\r\n\r\nhello\r\n"))
	})
}

// submit sends a message from another container to a port of the relay.
func (h *host) submit(port, name string) {
	h.t.Helper()
	if h.application == "" {
		h.run("docker run -d --name app --network mail busybox:musl sleep 1d")
		h.application = strings.TrimSpace(h.run("docker inspect -f '/proc/{{.State.Pid}}/ns/net' app"))
	}
	if err := send(h.application, "172.30.26.2:"+port, name); err != nil {
		h.t.Fatal(err)
	}
}

// awaitMessage waits until the smarthost has a message with the subject.
func (h *host) awaitMessage(subject string) smtptest.Message {
	h.t.Helper()
	testenv.WaitFor(h.t, waitLimit, "the message "+subject, func() bool { return len(h.smarthost.WithSubject(subject)) > 0 })
	return h.smarthost.WithSubject(subject)[0]
}

// relay sends a message from another container, and returns it as the smarthost has received it.
func (h *host) relay(name string) smtptest.Message {
	h.t.Helper()
	h.submit("2525", name)
	return h.awaitMessage(name)
}
