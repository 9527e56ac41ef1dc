package importcmd

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"quorumta/internal/testenv"
)

// eximRoot is where CI unpacks Debian's Exim packages, which conflict with Postfix.
const eximRoot = "/opt/exim4"

// stockMachine gives the namespaces their own /etc, /run and /var/mail, and links them to a second network
// namespace, "far", which has the address that serveDNS returns for every host.
const stockMachine = `cp -a /etc /mnt/etc
mount --bind /mnt/etc /etc
mount -t tmpfs -o mode=755 tmpfs /run
mount -t tmpfs -o mode=2775 tmpfs /var/mail
chgrp mail /var/mail
rm -f /etc/resolv.conf
echo 'nameserver 127.0.0.1' >/etc/resolv.conf
echo relay.corp.example >/etc/mailname
echo 'postmaster: root' >/etc/aliases
install -d -o nobody /mnt/received
ip netns add far
ip link add near type veth peer name far netns far
ip address add 203.0.113.1/24 dev near
ip link set near up
ip -n far address add 203.0.113.10/24 dev far
ip -n far link set far up`

// debianExim installs the files of exim4-config with the debconf answers for the configuration type $type.
const debianExim = `rm -rf /etc/exim4
cp -a "$exim/etc/exim4" "$exim/etc/email-addresses" /etc
cat >/etc/exim4/update-exim4.conf.conf <<END
dc_eximconfig_configtype='$type'
dc_other_hostnames='relay.corp.example'
dc_local_interfaces='127.0.0.1 ; ::1'
dc_smarthost='$smarthost'
dc_use_split_config='${split:-false}'
dc_localdelivery='mail_spool'
END`

// stockConfiguration is a configuration as its package installs it.
type stockConfiguration struct {
	name string
	// domain is one of its local domains.
	domain string
	// install is a shell script that does the work of the package's installation scripts.
	install string
	// arguments follow "quorumta import".
	arguments string
}

var stockConfigurations = []stockConfiguration{
	{"Debian Postfix", "localhost", "", "postfix /etc/postfix/main.cf /etc/postfix/master.cf"},
	{"Debian Exim", "localhost", "type=internet\n" + debianExim, "exim /etc/exim4/update-exim4.conf.conf"},
	{
		"Debian Exim with a smarthost", "localhost", "type=smarthost smarthost=smtp.isp.example split=true\n" + debianExim,
		"exim /etc/exim4/update-exim4.conf.conf",
	},
	{"upstream Exim", "relay.corp.example", `cp "$exim/usr/share/doc/exim4-base/examples/example.conf" /etc/exim.conf`, "exim /etc/exim.conf"},
	{"Debian Sendmail", "localhost", `mkdir -p /etc/mail/m4
cp /usr/share/sendmail/cf/debian/sendmail.mc /usr/share/sendmail/examples/db/access /etc/mail
touch /etc/mail/m4/dialup.m4 /etc/mail/m4/provider.m4
ln -sf ../aliases /etc/mail/aliases
printf 'localhost\nrelay.corp.example\n' >/etc/mail/local-host-names`, "sendmail /etc/mail/sendmail.mc"},
}

// A node runs each stock configuration as it was imported. It relays mail from the local machine, delivers mail
// to local accounts, and does not relay for other clients.
func TestStockConfigurationsRelayMail(t *testing.T) {
	testenv.RequireProgram(t, "postfix", "smtp-sink")
	testenv.RequireProgram(t, "exim4-daemon-light", "exim4")
	testenv.RequireProgram(t, "sendmail-bin", sendmailPrograms+"sendmail")
	testenv.RequireProgram(t, "m4", "m4")
	testenv.RequireRoot(t, "creates network and mount namespaces")
	for debian, path := range map[string]string{"exim4-config": eximRoot + "/etc/exim4", "sendmail-base": "/usr/share/sendmail/examples"} {
		if _, err := os.Stat(path); err != nil {
			testenv.SkipMissing(t, "needs the files of the Debian package "+debian+" in "+path)
		}
	}
	binary := testenv.Binary(t)
	isolated(t, func() {
		runScript(t, stockMachine)
		startProcess(t, "ip", "netns", "exec", "far", testenv.RequireProgram(t, "postfix", "smtp-sink"),
			"-u", "nobody", "-d", "/mnt/received/", "203.0.113.10:25", "10")
		awaitScript(t, "ip netns exec far ss -Hltn | grep :25")
		for _, c := range stockConfigurations {
			t.Run(c.name, func(t *testing.T) { runStock(t, binary, c) })
		}
	}, "QUORUMTA_BIN="+binary)
}

// runStock imports a stock configuration, starts a node with the result and sends mail through it.
func runStock(t *testing.T, binary string, c stockConfiguration) {
	dir := t.TempDir()
	testenv.MakeAccessible(t, dir)
	t.Chdir(dir)
	runScript(t, "rm -f /mnt/received/* /var/mail/*\n"+c.install)
	runScript(t, `"$QUORUMTA_BIN" init --dir . --nodes 1
"$QUORUMTA_BIN" import `+c.arguments+` --node n1/quorumta.yaml --out new.yaml --report report
head -20 report
grep -q '^Check: passed' report
grep -q '^Verdict: ready' report`)
	startProcess(t, binary, "serve", "--config", "new.yaml")
	awaitScript(t, `"$QUORUMTA_BIN" queue list --config new.yaml && ss -Hltn | grep ':25 '`)
	const server, sender = "127.0.0.1:25", "root@relay.corp.example"
	if offer(t, server, "203.0.113.1", "joe@other.example", "ann@far.example") == 0 {
		t.Error("the node relays for an untrusted client")
	}
	if refused := offer(t, server, "127.0.0.1", sender, "ann@far.example", "daemon@"+c.domain); refused > 0 {
		t.Fatalf("%d recipients of a local client were rejected", refused)
	}
	awaitScript(t, "grep -r 'X-Rcpt-Args: <ann@far.example>' /mnt/received")
	awaitScript(t, "grep 'Subject: hello' /var/mail/daemon")
}

// shell returns a command that runs script, with $exim set to eximRoot.
func shell(t *testing.T, script string) *exec.Cmd {
	return exec.CommandContext(t.Context(), "/bin/sh", "-ec", "exim="+eximRoot+"\n"+script)
}

// runScript runs a shell script that must succeed.
func runScript(t *testing.T, script string) {
	t.Helper()
	if out, err := shell(t, script).CombinedOutput(); err != nil {
		t.Fatalf("%s\n%v: %s", script, err, out)
	}
}

// awaitScript repeats a shell script until it succeeds.
func awaitScript(t *testing.T, script string) {
	t.Helper()
	testenv.Retry(t, time.Minute, 100*time.Millisecond, func() error {
		if out, err := shell(t, script).CombinedOutput(); err != nil {
			return fmt.Errorf("%s\n%w: %s", script, err, out)
		}
		return nil
	})
}

// startProcess runs a program until the test ends, and logs its output if the test has failed.
func startProcess(t *testing.T, program string, args ...string) {
	t.Helper()
	var out strings.Builder
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Stdout, cmd.Stderr = &out, &out
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if _ = cmd.Wait(); t.Failed() { // the end of the test kills it
			t.Logf("%s: %s", filepath.Base(program), cmp.Or(out.String(), "no output"))
		}
	})
}
