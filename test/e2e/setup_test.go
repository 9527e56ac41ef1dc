package e2e

import (
	"context"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"quorumta/dns/dnstest"
	"quorumta/internal/testenv"
)

// TestThreeNodesFromTheManual follows "Three nodes for authenticated users", and then changes users, keys and tables on that cluster.
func TestThreeNodesFromTheManual(t *testing.T) {
	t.Parallel()
	requireNamespaces(t)
	testenv.RequireProgram(t, "swaks", "swaks")
	w := newWorld(t)
	w.startACME()
	w.setOwnMX("mail.corp.example") // this cluster only sends mail
	blocks := codeBlocks(t, "installation.md", "Three nodes for authenticated users")
	if count := strings.Count(blocks[0]+blocks[1]+blocks[1]+blocks[2], "\n"); count > 12 {
		t.Errorf("the setup takes %d commands, want at most 12", count)
	}
	typing := func(input, command string) string { return `printf "%s\n" ` + input + " | " + command }
	create, addUser, _ := strings.Cut(blocks[0], "\n")
	w.runOn("mx1", typing("sesame "+worldWebhook, create))
	w.expectNoWarnings("mx1")
	w.runOn("mx1", typing("secret", addUser))
	token, join, _ := strings.Cut(blocks[1], "\n")
	for _, name := range []string{"mx2", "mx3"} {
		w.runOn(name, typing(strings.TrimSpace(w.runOn("mx1", token)), join))
	}
	testAlert, rest, _ := strings.Cut(strings.TrimSpace(blocks[2]), "\n")
	testDomain, send, _ := strings.Cut(rest, "\n")
	w.runOn("mx1", "quorumta cluster wait")
	w.runOn("mx1", testAlert)
	w.expectNotifiers("10.0.0.1", "10.0.0.2", "10.0.0.3")
	w.runOn("mx1", testDomain)
	w.expectSigned(typing("secret", send), "first", 1)
	w.awaitOutput("openssl s_client -connect mx3.corp.example:587 -starttls smtp </dev/null 2>/dev/null | openssl x509 -noout -text",
		`(?s)Issuer: CN = Pebble.*DNS:mx3.corp.example`)
	for _, name := range []string{"mx1", "mx2", "mx3"} {
		w.expectNoWarnings(name)
	}

	// Changes on any node reach all, and an apply on the first node does not undo them.
	generated := strings.TrimSpace(w.runOn("mx2", "quorumta user password ann@corp.example --generate"))
	w.runOn("mx3", "quorumta dkim create corp.example --selector second --algorithm ed25519; quorumta test domain corp.example")
	w.runOn("mx1", "cd /etc/quorumta; echo 192.0.2.0/24 >partners; sed -i 's/^nets:/&\\n  partners: {file: partners}/' quorumta.yaml")
	w.awaitOutput("quorumta check 2>&1", "not applied to the cluster: quorumta.yaml, partners")
	w.runOn("mx1", "quorumta apply")
	w.runOn("mx2", `cd /etc/quorumta; grep -q 192.0.2 partners && sed -i 's/^listeners:/&\n  - {name: extra, address: ":2525", banner: extra}/' quorumta.yaml && quorumta apply`)
	w.awaitOutput("swaks --server mx3.corp.example:2525 --quit-after banner", "220 mx3.*extra")
	w.expectSigned(typing(generated, send), "second", 2)

	// An export has the current users and keys.
	mail := filepath.Join(t.TempDir(), "mail")
	w.runOn("mx1", "mkdir -p "+filepath.Dir(mail)+"; quorumta cluster config export "+mail)
	w.awaitOutput("quorumta cluster config push "+mail+" 2>&1", "^the cluster-wide settings are the same")
	w.runOn("mx1", "quorumta user remove ann@corp.example --dir "+mail+"; quorumta dkim remove corp.example second --dir "+mail)
	w.awaitOutput("quorumta cluster config push --check "+mail+" 2>&1",
		`(?s)removes dkim/corp.example.second.pem.*users from passwords: ann@corp.example.*is valid`)

	// Another node's edit does not block a revocation, and an old password file does not spread.
	w.runOn("mx2", "cd /etc/quorumta; cp passwords passwords.old; sed -i 's/banner: extra/banner: unfinished/' quorumta.yaml")
	w.awaitOutput("quorumta cluster status 2>&1", "has not been reloaded")
	if out := w.runOn("mx1", "quorumta user remove ann@corp.example 2>&1"); !strings.Contains(out, "had unapplied edits") {
		t.Errorf("user remove does not report the replaced edit:\n%s", out)
	}
	w.runOn("mx2", "grep -rq unfinished /etc/quorumta/saved-edits")
	refusals := w.runOn("mx2", "cd /etc/quorumta; cp passwords.old passwords; ! quorumta apply 2>&1 && ! quorumta reload 2>&1")
	if !strings.Contains(refusals, "restores the revoked credentials") || !strings.Contains(refusals, "ignores the edits of passwords") {
		t.Errorf("apply and reload do not both refuse the revived user:\n%s", refusals)
	}
	w.runOn("mx2", "quorumta apply --discard")
	w.awaitOutput(typing(generated, send)+" 2>&1", `535 5\.7\.8`)

	for port, want := range map[string]string{"25": "an SMTP port", "7900": "traffic between nodes", "7981": "7980 by default"} {
		w.awaitOutput("quorumta cluster status --admin 10.0.0.1:"+port+" 2>&1", want)
	}
	w.awaitOutput("quorumta cluster status --admin 127.0.0.1:9125 2>&1", "plain HTTP")
	w.awaitOutput("quorumta cluster token | ssh mx4 quorumta init --join 10.0.0.1:7980 2>&1", "not its admin or SMTP port")
	// A machine that has the user but no /etc/quorumta gets as far.
	const emptyEtc = `unshare --mount sh -c 'users=$(cat /etc/passwd); mount -t tmpfs none /etc && mount -t tmpfs none /var/lib && ` +
		`echo "$users" >/etc/passwd && quorumta init --join 10.0.0.1:7980'`
	w.awaitOutput("quorumta cluster token | "+emptyEtc+" 2>&1", "not its admin or SMTP port")
}

func TestFailedInitCanBeRepeated(t *testing.T) {
	t.Parallel()
	requireNamespaces(t)
	w := newWorld(t)
	expect := func(machine, script, want string) {
		t.Helper()
		if out := w.runOn(machine, script+" 2>&1"); !strings.Contains(out, want) {
			t.Fatalf("%s prints %s, want %q", script, out, want)
		}
	}
	w.runOn("mx1", "echo ann:x >/etc/quorumta/passwords")
	for flags, want := range map[string]string{
		"--host 10.0.0.9": "not an address of this machine",
		"--host 0.0.0.0":  "not an address of this machine",
		"--port 587":      "already used",
	} {
		expect("mx1", "! quorumta init --submission --dkim corp.example "+flags, want)
		expect("mx1", "echo [$(ls -A /etc/quorumta)]", "[passwords]")
	}

	const brokenService = "mkdir -p /root/bin; ln -sf /bin/false /root/bin/systemctl; ! PATH=/root/bin:$PATH "
	const create = "quorumta init --host 10.0.0.1 --dkim corp.example"
	expect("mx1", brokenService+create, "failed to start")
	expect("mx1", create, "quorumta dkim list")
	expect("mx1", "! "+create, "already exists")
	expect("mx1", "unshare --mount sh -c 'mount -t tmpfs none /etc/quorumta; ! quorumta init && ! ls /etc/quorumta/*'", "address already in use")

	join := "quorumta init --join 10.0.0.1:7900 --token " + strings.TrimSpace(w.runOn("mx1", "quorumta cluster token"))
	expect("mx2", "! "+join+" --host 10.0.0.2:7900", "without a port")
	expect("mx2", brokenService+join, "failed to start")
	expect("mx2", join, "started the node")
}

// expectNoWarnings runs check on a machine.
func (w *world) expectNoWarnings(name string) {
	w.t.Helper()
	if out := w.runOn(name, "quorumta check 2>&1"); out != "/etc/quorumta/quorumta.yaml is fine\n" {
		w.t.Errorf("check on %s printed %s, want no warning", name, out)
	}
}

// expectSigned submits a message with a swaks command, and checks how it arrives at the smarthost.
func (w *world) expectSigned(send, subject string, signatures int) {
	w.t.Helper()
	w.awaitOutput(send+" --header 'Subject: "+subject+"'", "queued as")
	waitFor(w.t, "the message "+subject, func(context.Context) bool { return len(w.arrived(subject)) > 0 })
	m := w.arrived(subject)[0]
	if !m.TLS || m.Login != "relay@corp.example" || strings.Count(m.Content, "DKIM-Signature:") != signatures {
		w.t.Errorf("the smarthost received %+v, want TLS, a login and %d signatures", m, signatures)
	}
}

// With --dir, the commands change files without a node.
func TestUsersAndKeysInADirectory(t *testing.T) {
	testenv.SkipIfShort(t, "runs the binary many times")
	t.Parallel()
	top := t.TempDir()
	create := []string{"init", "--nodes=1", "--dir=" + top, "--submission", "--dkim=Corp.Example.", "--smarthost=[smtp.isp.example]:587"}
	twice(t, append(create, "--ensure")...)
	mustFail(t, 1, "shop.example", append(create, "--dkim=shop.example", "--ensure")...)
	mustFail(t, 2, "smtp.isp.example:587", "init", "--dir="+t.TempDir(), "--smarthost=smtp://x:25")
	config, dir := filepath.Join(top, "n1", "quorumta.yaml"), "--dir="+filepath.Join(top, "n1")
	before, err := os.ReadFile(config)
	if err != nil {
		t.Fatal(err)
	}

	ensureTwice(t, "already exists", "user", "add", "Ann@Corp.Example", "--generate", dir)
	mustFail(t, 2, "is empty", "user", "add", "bob", dir)
	for _, name := range []string{"*", "@corp.example", "a:b", "a\nb c", "#a"} {
		mustFail(t, 2, "not a valid user name", "user", "add", name, "--generate", dir)
	}
	mustFail(t, 1, "no user bob", "user", "password", "bob", "--generate", dir)
	if out := must(t, "user", "list", dir); out != "ann@corp.example\n" {
		t.Errorf("user list printed %q", out)
	}

	ensureTwice(t, "already has a key", "dkim", "create", "corp.example", "--selector=next", "--algorithm=ed25519", dir)
	mustFail(t, 2, "not a domain", "dkim", "create", "ann@corp.example", dir)
	mustFail(t, 2, "--selector", "dkim", "create", "corp.example", "--selector=../x", dir)
	if out := must(t, "dkim", "list", "--json", dir); !regexp.MustCompile(`(?s)"staged": false.*k=rsa.*"staged": true.*next._domainkey.corp.example`).
		MatchString(out) {
		t.Errorf("dkim list printed %s, want the first key in use and the second staged", out)
	}
	must(t, "check", "--config="+config)
	ensureTwice(t, "has no key", "dkim", "remove", "corp.example", "next", dir)
	ensureTwice(t, "no user", "user", "remove", "ann@corp.example", dir)
	after, _ := os.ReadFile(config)
	keys, _ := filepath.Glob(filepath.Join(top, "n1", "dkim", "*"))
	if strings.Join(strings.Fields(string(after)), " ") != strings.Join(strings.Fields(string(before)), " ") || len(keys) != 1 {
		t.Errorf("after removing the key, the keys are %v and the configuration is\n%s\nwant\n%s", keys, after, before)
	}
}

// The old key is removed only once its successor is published, which then stops being staged.
func TestKeyRotation(t *testing.T) {
	testenv.SkipIfShort(t, "runs the binary many times")
	t.Parallel()
	server, top := dnstest.StartDynamic(t, "corp.example. MX 10 mail.example."), t.TempDir()
	if err := os.WriteFile(filepath.Join(top, "quorumta.yaml"),
		[]byte("hostname: mx.corp.example\ndns: {servers: [\""+server.Address.String()+"\"]}\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	dir := "--dir=" + top
	create := func(selector string) string {
		return strings.TrimSpace(must(t, "dkim", "create", "corp.example", "--algorithm=ed25519", "--selector="+selector, dir))
	}
	create("old")
	record := create("new")
	mustFail(t, 1, "new is not published", "dkim", "remove", "corp.example", "old", dir)
	server.Update(t, nil, []string{record})
	must(t, "dkim", "remove", "corp.example", "old", dir)
	if out := must(t, "dkim", "list", "--json", dir); strings.Count(out, `"staged"`) != 1 || !strings.Contains(out, `"staged": false`) {
		t.Errorf("dkim list printed %s, want one key that is not staged", out)
	}
	create("third")
	must(t, "dkim", "remove", "corp.example", "new", "--force", dir)
	if out := must(t, "dkim", "list", "--json", dir); strings.Count(out, `"staged"`) != 1 || !strings.Contains(out, `"staged": true`) {
		t.Errorf("dkim list printed %s, want one staged key", out)
	}
}
