package container

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/emersion/go-smtp"
)

const (
	execute = "docker exec relay quorumta "
	// readOnly is Docker's --read-only, to which Podman would add writable directories.
	readOnly   = "--read-only --read-only-tmpfs=false "
	copyConfig = "mkdir config; cp " + source + "/deploy/container/quorumta.yaml config; "
)

func TestImage(t *testing.T) {
	requireEngine(t)
	commands := strings.Split(manual(t, "installation.md", "Containers")[0], "\n")
	build, network, run, status := commands[0], commands[1], commands[2], commands[3]
	for _, engine := range []struct{ name, user string }{{"Rootful", "env"}, {"Rootless", "rootless"}} {
		t.Run(engine.name, func(t *testing.T) {
			builder := &host{t: t, user: engine.user, dir: source}
			builder.run(build + "\n" + network)
			t.Run("PublishedPort", func(t *testing.T) { testPublishedPort(newHost(t, engine.user), run, status) })
			t.Run("Warnings", func(t *testing.T) { testWarnings(newHost(t, engine.user), run) })
			t.Run("Login", func(t *testing.T) { testLogin(newHost(t, engine.user), run) })
			t.Run("Restore", func(t *testing.T) { testRestore(newHost(t, engine.user), run) })
			t.Run("Commands", func(t *testing.T) { testCommands(newHost(t, engine.user)) })
			t.Run("MountedDirectory", func(t *testing.T) { testMountedDirectory(newHost(t, engine.user), run) })
			t.Run("MountedFile", func(t *testing.T) { testMountedFile(newHost(t, engine.user), run) })
			t.Run("Example", func(t *testing.T) { testExample(newHost(t, engine.user), run) })
		})
	}
}

func testPublishedPort(h *host, run, status string) {
	h.start(run, "-p 2525:2525")
	h.run(status)
	h.relay("application")
	h.run("docker exec app sh -c 'echo QUIT | nc relay 2525' | grep relay.corp.example")
	for client, server := range map[string]string{stranger: "192.0.2.1:2525", localhost: "127.0.0.1:2525"} {
		err := send(client, server, "stranger")
		if reply, ok := errors.AsType[*smtp.SMTPError](err); !ok || reply.EnhancedCode != (smtp.EnhancedCode{5, 7, 1}) {
			h.t.Errorf("relaying through %s: got %v, want a refusal", server, err)
		}
	}
	if log := h.run(execute + "check; docker logs relay"); strings.Contains(log, "warning") {
		h.t.Errorf("the manual's settings cause a warning:\n%s", log)
	}
	h.run(`docker stop relay; [ "$(docker wait relay)" = 0 ]`)
}

func testWarnings(h *host, run string) {
	for nets, want := range map[string]string{
		"fd00::/8,172.30.26.1":        "the gateway 172.30.26.1",
		"10.0.0.0/8  172.30.26.2/31 ": "the container's own address 172.30.26.2",
	} {
		h.start(run, "-e 'MAIL_NETS="+nets+"'")
		if log := h.run("docker logs relay"); strings.Count(log, "MAIL_NETS covers") != 1 || !strings.Contains(log, want) {
			h.t.Errorf("%s: want only a warning about %s:\n%s", nets, want, log)
		}
	}
}

func testLogin(h *host, run string) {
	wantLogin := func(name string) {
		if m := h.relay(name); m.Login != login {
			h.t.Errorf("%s: the message arrived with the login %q", name, m.Login)
		}
		if out := h.run(execute + "reload; " + execute + "cluster config show; docker logs relay"); strings.Contains(out, "sesame") {
			h.t.Errorf("%s: the password is visible:\n%s", name, out)
		}
	}
	h.run(`mkdir secrets; echo "$PASSWORD" >secrets/smarthost; docker secret create smarthost secrets/smarthost`)
	h.start(manual(h.t, "containers.md", "Log in to a smarthost")[0], "")
	wantLogin("file")
	h.wantFailure("echo changed >secrets/smarthost; "+execute+"reload", "restart the container")

	user := "-e MAIL_SMARTHOST_USER=" + login
	h.start(run, user+" --secret smarthost -e MAIL_SMARTHOST_PASSWORD_FILE=/run/secrets/smarthost")
	wantLogin("secret")
	h.start(run, user+` -e MAIL_SMARTHOST_PASSWORD="$PASSWORD"`)
	wantLogin("variable")

	// The smarthost fails the test if it receives this password. Its certificate is for another name.
	h.start(run, user+" -e MAIL_SMARTHOST_PASSWORD=private -e MAIL_SMARTHOST=other.corp.example:587")
	h.submit("2525", "unverified")
	h.await(execute + "queue list --json | grep certificate")
	h.wantFailure("docker run --rm "+user+" quorumta", "a login needs")
}

func testRestore(h *host, run string) {
	blocks := manual(h.t, "containers.md", "Back up and restore")
	h.deferring.Store(true)
	h.start(run, "")
	h.submit("2525", "saved")
	h.run(blocks[0])
	h.run("docker rm -f -t 0 relay; docker volume rm quorumta")
	h.deferring.Store(false)
	for _, options := range []string{"", readOnly + "--user 1234 "} {
		h.run(strings.Replace(blocks[1], "--rm ", "--rm "+options, 1))
		h.start(strings.Replace(run, "-v quorumta:", "-v restored:", 1), options)
		h.run(execute + "queue release --restored; " + execute + "queue retry --all; " + execute + "check")
		h.awaitMessage("saved")
		h.run("docker rm -f -t 0 relay; docker volume rm restored")
		h.smarthost.TakeMessages()
	}
}

func testCommands(h *host) {
	const run = "docker run --rm --network none -v quorumta:/var/lib/quorumta -e MAIL_NAME=relay.corp.example "
	for command, want := range map[string]string{"id -u": "7900", "--help": "Usage:", "quorumta check": "is fine", "test expr hostname": "relay.corp.example"} {
		if out := h.run(run + "quorumta " + command); !strings.Contains(out, want) {
			h.t.Errorf("%s printed %q, want %q", command, out, want)
		}
	}
	h.wantFailure(run+"quorumta chek", "chek")
	h.wantFailure(run+"-e QUORUMTA_NODE=other quorumta check", "the volume has keys")
	h.wantFailure("mkdir foreign; docker run --rm -v ./foreign:/var/lib/quorumta quorumta", "UID 7900 cannot write")
}

func testMountedDirectory(h *host, run string) {
	reload := manual(h.t, "containers.md", "Use your own configuration")[0]
	wantAlias := func(name, want string) {
		if m := h.relay(name); m.To[0] != want {
			h.t.Errorf("the message for %s went to %s, want %s", name, m.To, want)
		}
	}
	h.run(copyConfig)
	h.start(run, readOnly+"-v ./config:/config:ro")
	h.run(`echo 'ann first@corp.example' >config/aliases
		sed -i 's/^routers:/lookups: [{name: a, file: aliases}]\n&\n  - {name: a, redirect: {data: lookups.a.get(rcpt.local)}}/' config/quorumta.yaml`)
	h.run(reload)
	wantAlias("ann", "first@corp.example")
	h.run("sed -i '$a bob second@corp.example\\ncat third@corp.example' config/aliases; " + reload)
	wantAlias("bob", "second@corp.example")
	h.start(run, "-v ./config:/config:ro")
	wantAlias("cat", "third@corp.example")

	h.wantFailure("touch config/mx.pem; "+execute+"check", "hides /config/mx.pem")
	h.run("rm config/mx.pem; sed -i '$a misspelled: true' config/quorumta.yaml")
	for _, command := range []string{"check", "reload", "apply"} {
		h.wantFailure(execute+command, "misspelled")
	}
}

func testMountedFile(h *host, run string) {
	h.run(copyConfig)
	// Earlier images left a copy of the configuration in the volume.
	h.run("docker run --rm -v quorumta:/var/lib/quorumta -e MAIL_NAME=relay.corp.example quorumta sh -c 'quorumta-start check && cp /config/* /etc/quorumta/'")
	h.start(run, "-v ./config/quorumta.yaml:/config/quorumta.yaml:ro")
	h.run("echo 'drain_grace: 1s' >>config/quorumta.yaml; " + execute + "reload | grep drain_grace")
	h.wantFailure("sed -i /drain_grace/d config/quorumta.yaml; "+execute+"reload", "was replaced on the host")
	if out := h.run(execute + "dkim create corp.example 2>&1"); strings.Contains(out, "only until the container restarts") {
		h.t.Errorf("dkim create calls its lasting change temporary:\n%s", out)
	}
	h.run("docker restart relay")
	h.await(execute + "reload")
	h.run(execute + "dkim list | grep _domainkey.corp.example")
}

func testExample(h *host, run string) {
	h.run(`echo "$PASSWORD" | docker secret create provider -`)
	h.start(run, "-v "+source+"/deploy/examples/container:/config:ro --sysctl net.ipv4.ip_unprivileged_port_start=0 "+
		"--secret provider,uid=7900,mode=0600 -e RELAY_SECRET=/run/secrets/provider -e RELAY_USER="+login+" -e RELAY_PROVIDER=mail.corp.example:587 "+
		"-e RELAY_NAME=relay.corp.example -e RELAY_ADMIN=ops@corp.example -e RELAY_NETS=172.30.26.128/25 -e RELAY_SENDERS=corp.example")
	h.submit("25", "example")
	h.awaitMessage("example")
}

func TestComposeSurvivesAKilledNode(t *testing.T) {
	requireEngine(t)
	h := newHost(t, "env")
	h.dir = source
	h.deferring.Store(true)
	// A build through Podman's API would need writable cgroups.
	h.run("docker build -f deploy/container/Dockerfile -t docker.io/library/quorumta:compose .")
	h.run(strings.Replace(manual(t, "containers.md", "Three nodes with Compose")[0], "--build", "--no-build", 1))
	h.dir += "/deploy/compose"
	var subjects []string
	// sendThrough waits until the nodes are ready and HAProxy has noticed it, and sends several messages.
	sendThrough := func(nodes ...string) {
		for _, node := range nodes {
			h.await("docker compose exec " + node + " wget -qO- http://127.0.0.1:9125/caughtupz")
			h.await("! docker compose logs haproxy | grep 'Server smtp/" + node + " is' | tail -n 1 | grep DOWN")
		}
		for range 6 {
			subject := fmt.Sprint("message", len(subjects))
			if err := send(localhost, "127.0.0.1:2525", subject); err != nil {
				t.Fatal(err)
			}
			subjects = append(subjects, subject)
		}
	}
	sendThrough("mx1", "mx2", "mx3")
	h.run("docker compose kill mx1")
	sendThrough("mx2", "mx3")
	h.run(`[ "$(docker inspect -f '{{.State.Running}}' quorumta-mx1-1)" = false ]`)
	h.deferring.Store(false)
	h.run("docker compose exec mx2 quorumta queue retry --all")
	for _, subject := range subjects {
		h.awaitMessage(subject)
	}
	h.run("docker start quorumta-mx1-1")
	h.await("docker compose exec mx1 wget -qO- http://127.0.0.1:9125/caughtupz")
	h.wantFailure("docker compose exec mx1 quorumta apply", "managed by its files")
	h.run("docker compose exec mx1 quorumta reload")
}
