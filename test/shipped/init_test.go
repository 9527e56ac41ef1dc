package shipped

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"quorumta/config"
	"quorumta/internal/testenv"
)

// OpenSSL accepts each node's certificate if it trusts all of them, and only for the requested names.
func TestClientsCanTrustGeneratedCertificates(t *testing.T) {
	openssl := testenv.RequireProgram(t, "openssl", "openssl")
	program := testenv.Binary(t)
	dir := t.TempDir()
	create := []string{"init", "--dir", dir, "--nodes=3", "--domain=office.example", "--tls-name=" + hostname, "--trust=" + deviceNetwork, "--ensure"}
	run(t, program, create...)
	write(t, dir+"/all.pem", read(t, dir+"/n1/mx.pem")+read(t, dir+"/n2/mx.pem")+read(t, dir+"/n3/mx.pem"))
	for _, node := range []string{"n1", "n2", "n3"} {
		for name, want := range map[string]bool{node + ".office.example": true, hostname: true, "other.example": false} {
			out, err := exec.Command(openssl, "verify", "-x509_strict", "-purpose", "sslserver",
				"-CAfile", dir+"/all.pem", "-verify_hostname", name, filepath.Join(dir, node, "mx.pem")).CombinedOutput()
			if (err == nil) != want {
				t.Errorf("the certificate of %s for %s: %s", node, name, out)
			}
		}
	}
	run(t, program, create...)
	if out, err := exec.Command(program, append(create, "--tls-name=new.example")...).CombinedOutput(); err == nil ||
		!strings.Contains(string(out), "not valid for new.example") {
		t.Errorf("--ensure with another name: %v: %s", err, out)
	}
}

func TestCheckReportsRiskyLogins(t *testing.T) {
	program := testenv.Binary(t)
	dir := initNode(t, program, "--nodes=1", "--submission")
	base := read(t, dir+"/quorumta.yaml") + "transports: [{name: out, smtp: {auth: {hosts: [out.example], user: a, password_file: secret}}}]\n"
	t.Setenv("RELAY_PASSWORD", "hush ")
	for _, test := range []struct{ old, new, secret, want string }{
		{"tls: require,", "plaintext_logins: loopback,", "hush", "accepts passwords without TLS from nets.loopback"},
		{"tls: require,", "tls: require, plaintext_logins: loopback,", "hush", "contradicts"},
		{"tls: require,", "plaintext_logins: cameras,", "hush", "unknown network cameras"},
		{"tls: offer,", "plaintext_logins: loopback,", "hush", `no effect without "logins"`},
		{"tls: offer,", "strict: gateways,", "hush", "unknown network gateways"},
		{"", "", "hush \n", "ends with a space"},
		{"", "", "hush\r\r\n", "ends with a carriage return"},
		{"", "", "$ANSIBLE_VAULT;1.1;AES256\n6162\n", "Ansible Vault"},
		{"password_file: secret", `password: "${env.RELAY_PASSWORD}"`, "hush", "ends with a space"},
	} {
		write(t, dir+"/secret", test.secret)
		write(t, dir+"/quorumta.yaml", strings.Replace(base, test.old, test.new, 1))
		out, _ := exec.Command(program, "check", "--config", dir+"/quorumta.yaml").CombinedOutput() // some findings are errors
		if !strings.Contains(string(out), test.want) || strings.Contains(string(out), "hush") {
			t.Errorf("%q: check prints %s", test, out)
		}
	}
	write(t, dir+"/typed", "hush \n")
	if out := run(t, program, "user", "add", "ann", "--dir", dir,
		"--password-file", dir+"/typed"); !strings.Contains(out, "warning: the password ends with a space") {
		t.Errorf("user add prints %s", out)
	}
}

// The templates behind a link are read and pushed, but no other files there are.
func TestLinkedDSNTemplates(t *testing.T) {
	program := testenv.Binary(t)
	dir := initNode(t, program, "--nodes=1")
	write(t, dir+"/french/failure.txt", "{{")
	write(t, dir+"/french/private.key", "hush")
	must(t, os.Mkdir(dir+"/templates", 0o755))
	must(t, os.Symlink("../french", dir+"/templates/fr"))
	must(t, os.Symlink(".", dir+"/templates/cycle"))
	path := dir + "/quorumta.yaml"
	write(t, path, strings.Replace(read(t, path), "dsn: {", "dsn: {templates: templates, ", 1))
	if out, err := exec.Command(program, "check", "--config", path).CombinedOutput(); err == nil || !strings.Contains(string(out), "fr/failure.txt") {
		t.Errorf("check does not report the invalid template: %s", out)
	}
	f, err := config.Load(path, "")
	must(t, err)
	needs := f.FileRefs()
	files, err := needs[slices.IndexFunc(needs, func(n config.FileRef) bool { return n.Key == "dsn.templates" })].Files()
	if err != nil || !slices.Equal(files, []string{dir + "/templates/fr/failure.txt"}) {
		t.Errorf("Files() = %q, %v, want the template", files, err)
	}
}

func TestSimulatedSessionsAllowPlaintextLogins(t *testing.T) {
	program := testenv.Binary(t)
	dir := initNode(t, program, "--nodes=1", "--submission")
	path := dir + "/quorumta.yaml"
	write(t, path, strings.Replace(read(t, path), "tls: require,", "plaintext_logins: private,", 1))
	write(t, dir+"/commands", "QUIT\n")
	for source, want := range map[string]string{deviceAddress: "235 2.7.0", untrustedAddress: "538 5.7.11"} {
		if out := run(t, program, "test", "session", "--config", path,
			"--listener=submission", "--login=ann", "--from", source, dir+"/commands"); !strings.Contains(out, want) {
			t.Errorf("a login from %s lacks the reply %s:\n%s", source, want, out)
		}
	}
}

// With the configuration from init, one person cannot send as another. An account without an address of its own can.
func TestUsersSendOnlyFromTheirOwnAddress(t *testing.T) {
	program := testenv.Binary(t)
	dir := initNode(t, program, "--nodes=1", "--submission")
	path := dir + "/quorumta.yaml"
	write(t, path, strings.Replace(read(t, path), "tls: require,", "plaintext_logins: private,", 1))
	for _, test := range []struct {
		login, sender, author string
		accepted              bool
	}{
		{"ann@corp.example", "ann@corp.example", "Ann <Ann@Corp.Example>", true},
		{"ann@corp.example", "", "ann@corp.example", true},
		{"ann@corp.example", "ceo@corp.example", "ann@corp.example", false},
		{"ann@corp.example", "ann@corp.example", "ceo@corp.example", false},
		{"scanner", "scans@corp.example", "scans@corp.example", true},
	} {
		write(t, dir+"/commands", "MAIL FROM:<"+test.sender+">\nRCPT TO:<bob@else.example>\nDATA\nFrom: "+test.author+"\n\nHello\n.\nQUIT\n")
		out := run(t, program, "test", "session", "--config", path, "--listener=submission", "--login="+test.login, "--from", deviceAddress, dir+"/commands")
		if strings.Contains(out, "queued") != test.accepted || strings.Contains(out, " 5.7.1") == test.accepted {
			t.Errorf("%+v:\n%s", test, out)
		}
	}
}
