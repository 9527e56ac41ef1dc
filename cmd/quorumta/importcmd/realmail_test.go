package importcmd

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"quorumta/internal/testenv"
	"quorumta/migrate"
)

// oldProgram describes how to run a mail server with a generated configuration. The scripts run in its directory.
type oldProgram struct {
	name, main string
	generate   func(*rand.Rand) generated
	// serve runs the server in the foreground, and drain returns once it has delivered what it can.
	serve, drain string
}

// runningPostfix has the standard services of master.cf. It offers neither TLS nor SASL, which no client uses.
var runningPostfix = oldProgram{"postfix", "main.cf", generatePostfix, `mkdir -p run/queue/pid
cd run
install -d -m 700 -o postfix data $(printf 'queue/%s ' active bounce corrupt defer deferred flush hold incoming private public saved trace)
ln -s ` + dovecotSocket + ` queue/private/
cp ../main.cf ../master.cf .
printf '%s\n' "queue_directory = $PWD/queue" "data_directory = $PWD/data" "maillog_file = /dev/stdout" in_flow_delay=0 biff=no \
  smtpd_tls_security_level=none smtpd_sasl_auth_enable=no >>main.cf
printf '%s\n' 'qmgr unix n - n 300 1 qmgr' 'cleanup unix n - n - 0 cleanup' 'rewrite unix - - n - - trivial-rewrite' 'local unix - n n - - local' \
  'flush unix n - n - 0 flush' 'relay unix - - n - - smtp' 'retry unix - - n - - error' 'postlog unix-dgram n - n - 1 postlogd' >>master.cf
for name in bounce defer trace; do echo "$name unix - - n - 0 bounce"; done >>master.cf
for name in smtp lmtp error discard proxymap; do echo "$name unix - - n - - $name"; done >>master.cf
for name in anvil scache; do echo "$name unix - - n - 1 $name"; done >>master.cf
touch -d '1 hour ago' main.cf master.cf
exec "$(postconf -c . -h daemon_directory 2>/dev/null)/master" -c "$PWD" -s`,
	`timeout 60 sh -c 'for i in 1 2 3; do while [ -n "$(find run/queue/incoming run/queue/active -type f 2>&1)" ]; do sleep 0.1; done; sleep 0.05; done'`}

// Exim and Sendmail only queue the mail, so that the end of a queue run shows that they are done. Later runs deliver
// the bounces. Exim's runs are forced, because one deferred address delays its whole domain. Sendmail's exit with 67
// after an unknown user.
var (
	runningExim = oldProgram{"exim", "exim.conf", generateExim, `install -d -o Debian-exim spool
printf '%s\n' "exim_path = $(command -v exim4)" "spool_directory = $PWD/spool" "log_file_path = $PWD/spool/%slog" "pid_file_path = $PWD/spool/pid" \
  queue_only 'keep_environment =' 'tls_advertise_hosts =' | cat - exim.conf >run.conf
exec exim4 -C "$PWD/run.conf" -bdf`, `for i in 1 2 3; do exim4 -C "$PWD/run.conf" -qf; done`}
	runningSendmail = oldProgram{"sendmail", "sendmail.mc", generateSendmail, `mkdir -m 700 queue
printf '#!/bin/sh\nexec cat >/dev/null\n' >deliver
chmod 755 deliver
sed "/^Mlocal,/s|P=[^,]*|P=$PWD/deliver|" sendmail.cf >run.cf
printf 'O %s\n' "QueueDirectory=$PWD/queue" "PidFile=$PWD/pid" "StatusFile=$PWD/status" "DeadLetterDrop=$PWD/dead" DeliveryMode=queue Timeout.ident=0 QueueLA=1000 RefuseLA=1000 >>run.cf
exec ` + sendmailPrograms + `sendmail -C "$PWD/run.cf" -bD`, `for i in 1 2 3; do ` + sendmailPrograms + `sendmail -C "$PWD/run.cf" -q -v || [ $? = 67 ]; done`}
)

// Mail leaves a node with an imported configuration as it leaves Postfix: for the same next hops, with the same
// envelope and header, and with the same bounces.
func TestMailLeavesAsFromPostfix(t *testing.T) {
	testenv.RequireProgram(t, "postfix", "postconf")
	testenv.RequireUser(t, "postfix", "postfix")
	compareRealMail(t, runningPostfix)
}

func TestMailLeavesAsFromExim(t *testing.T) {
	testenv.RequireProgram(t, "exim4-daemon-light", "exim4")
	testenv.RequireUser(t, "exim4-base", "Debian-exim")
	compareRealMail(t, runningExim)
}

func TestMailLeavesAsFromSendmail(t *testing.T) {
	testenv.RequireProgram(t, "sendmail-bin", sendmailPrograms+"sendmail")
	testenv.RequireProgram(t, "m4", "m4")
	compareRealMail(t, runningSendmail)
}

// compareRealMail sends the same messages through the old program and through a node, for each generated
// configuration.
func compareRealMail(t *testing.T, old oldProgram) {
	testenv.SkipIfShort(t, "starts "+old.name)
	testenv.RequireRoot(t, "creates network and mount namespaces")
	binary := testenv.Binary(t)
	if os.Getenv(isolatedVariable) == "" {
		t.Parallel() // each has its own namespaces
	}
	isolated(t, func() {
		runScript(t, farMachine)
		in, messages, arrivals := startInternet(t, nil), 0, 0
		for seed := *firstSeed; seed < *firstSeed+uint64(*mailed); seed++ {
			t.Run(fmt.Sprint("seed", seed), func(t *testing.T) {
				sent, arrived := compareOneConfiguration(t, old, in, rand.New(rand.NewPCG(seed, 0)))
				messages, arrivals = messages+sent, arrivals+arrived
			})
		}
		if t.Logf("%d configurations, %d messages, %d arrivals", *mailed, messages, arrivals); arrivals == 0 {
			t.Error("no mail arrived, so nothing was compared")
		}
	}, "QUORUMTA_BIN="+binary)
}

// compareOneConfiguration returns the number of messages that it has sent, and of their arrivals from the old program.
func compareOneConfiguration(t *testing.T, old oldProgram, in *internet, r *rand.Rand) (sent, arrived int) {
	g := old.generate(r)
	dir := writeGenerated(t, g)
	t.Chdir(dir)
	runScript(t, `"$QUORUMTA_BIN" init --dir trial --nodes 1; cp trial/n1/mx.pem trial/n1/mx.key .`)
	m := importGenerated(t, old.name, filepath.Join(dir, old.main), filepath.Join(dir, "trial/n1/quorumta.yaml"), g.defect)
	agreeing := g.agreeing(t, m, m.compare(t, sampleProbes(m.old, r)))
	if reports(m.report, openRelayPattern) {
		declareOpenRelay(t, m.config)
	}
	if reports(m.report, "never change the null sender") { // Postfix then bounces its own bounces, without end
		agreeing = slices.DeleteFunc(agreeing, func(p probeResult) bool {
			return p.Sender == "" || strings.Contains(p.before.String(), migrate.HopBounced) || strings.HasPrefix(p.Recipient, unknownUser)
		})
	}
	probes := chooseMessages(agreeing)
	run := func(script string, drain func()) (classes []int, arrivals map[string][]string) {
		in.take() // a configuration that failed may have left arrivals
		defer startServer(t, script)()
		for i, p := range probes {
			classes = append(classes, send(t, p, i))
		}
		drain()
		return classes, in.take()
	}
	classesBefore, before := run(old.serve, func() { runScript(t, old.drain) })
	classesAfter, after := run(`exec "$QUORUMTA_BIN" serve --config `+m.config, func() { awaitIdleNode(t, m.config) })
	for i, p := range probes {
		a, b := before[strconv.Itoa(i)], after[strconv.Itoa(i)]
		if arrived += len(a); classesBefore[i] != classesAfter[i] || !slices.Equal(a, b) {
			if !slices.ContainsFunc(mailExcuses, func(e mailExcuse) bool { return reports(m.report, e.reported) && e.covers(a, b) }) {
				t.Errorf("%v\n%s replies %dxx and sends\n  %s\nthe node replies %dxx and sends\n  %s",
					p, old.name, classesBefore[i], strings.Join(a, "\n  "), classesAfter[i], strings.Join(b, "\n  "))
			}
		}
	}
	if len(before[""])+len(after[""]) > 0 {
		t.Errorf("mail that belongs to no message: %q from %s, %q from the node", before[""], old.name, after[""])
	}
	if t.Failed() {
		t.Log(g.files[old.main])
	}
	return len(probes), arrived
}

// openRelayPattern matches how check reports a listener through which anyone can relay, if only with a forged sender.
const openRelayPattern = "is an open relay|may be an open relay: .* depend only on what the client claims"

// declareOpenRelay sets open_relay on the TCP listeners of an imported configuration, so that a new node starts with it.
func declareOpenRelay(t *testing.T, path string) {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	address := regexp.MustCompile(`(, |\n +)address: ":`)
	if err := os.WriteFile(path, address.ReplaceAll(text, []byte("${1}open_relay: true${0}")), 0o600); err != nil {
		t.Fatal(err)
	}
}

// mailExcuse permits the differences between two lists of arrivals that covers selects, if a report entry that is not
// "taken" matches the regular expression reported.
type mailExcuse struct {
	reported string
	covers   func(before, after []string) bool
}

// addedFields matches the fields that a submission gets if it lacks them.
var addedFields = regexp.MustCompile(`(date|message-id) \| `)

// differOnlyInAddedFields reports whether two lists of arrivals are the same apart from Date and Message-ID.
func differOnlyInAddedFields(before, after []string) bool {
	return len(before) > 0 && addedFields.ReplaceAllString(strings.Join(before, "\n"), "") == addedFields.ReplaceAllString(strings.Join(after, "\n"), "")
}

var mailExcuses = []mailExcuse{{"treated as a submission|missing headers are not added|adds no missing headers", differOnlyInAddedFields}}

// sampleProbes returns some of the probes that a real client can send, and probes whose recipients bounce. No client
// has a name in DNS, except for the machine itself.
func sampleProbes(old migrate.ProbeServer, r *rand.Rand) (probes []migrate.Probe) {
	all := old.Subjects().Probes()
	for _, i := range r.Perm(len(all)) {
		p := all[i]
		if p.Name = ""; p.Client.IsLoopback() {
			p.Name = "localhost"
		}
		if len(probes) < 50 && p.Login == "" && strings.HasSuffix(p.Listener, ":25") && (p.Client.String() == "127.0.0.1" || isFar(p.Client)) {
			if p.Client.IsLoopback() && strings.HasPrefix(p.Recipient, "recipient@") && r.IntN(2) == 0 {
				p.Recipient = unknownUser + "@unrelated.example"
			}
			probes = append(probes, p)
		}
	}
	return probes
}

// chooseMessages returns the probes to send, preferring those that the old program accepts. It omits those that one
// side rejects and the other bounces.
func chooseMessages(all []probeResult) (probes []migrate.Probe) {
	all = slices.DeleteFunc(all, func(p probeResult) bool { return (p.before.Reply == "") != (p.after.Reply == "") })
	slices.SortStableFunc(all, func(a, b probeResult) int {
		return cmp.Compare(min(len(a.before.Reply), 1), min(len(b.before.Reply), 1))
	})
	for _, p := range all[:min(len(all), 24)] {
		probes = append(probes, p.Probe)
	}
	return probes
}

// startServer runs a script that becomes a mail server on port 25, and waits until it is ready. stop ends it. Its
// output is logged if the test fails.
func startServer(t *testing.T, script string) (stop func()) {
	t.Helper()
	log, err := os.CreateTemp(".", "log")
	if err != nil {
		t.Fatal(err)
	}
	cmd := shell(t, script)
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = log, log, &syscall.SysProcAttr{Setsid: true} // Postfix signals its whole process group
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if text, _ := os.ReadFile(log.Name()); log.Close() != nil || t.Failed() && !strings.Contains(string(text), "status=") {
			t.Logf("the server's output ends with:\n%s", text[max(len(text)-600, 0):])
		}
	})
	await(t, "port 25 is open", func() bool {
		conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", "127.0.0.1:25")
		return err == nil && conn.Close() == nil
	})
	if strings.Contains(script, "QUORUMTA_BIN") {
		await(t, "the node is ready", func() bool {
			response, err := http.Get("http://127.0.0.1:8201/readyz")
			return err == nil && response.Body.Close() == nil && response.StatusCode == http.StatusOK
		})
	}
	return func() {
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) // it may have exited
		_ = cmd.Wait()
		await(t, "port 25 is free", func() bool {
			listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", ":25")
			return err == nil && listener.Close() == nil
		})
	}
}

// awaitIdleNode waits until the node has twice had no mail to deliver, which leaves time for a bounce to be queued.
func awaitIdleNode(t *testing.T, config string) {
	t.Helper()
	idle := 0
	await(t, "the node is idle", func() bool {
		var count struct {
			Due      *int `json:"due"`
			InFlight int  `json:"in_flight"`
		}
		out, err := exec.CommandContext(t.Context(), os.Getenv("QUORUMTA_BIN"), "queue", "count", "--json", "--config", config).Output()
		if idle++; err != nil || json.Unmarshal(out, &count) != nil || count.Due == nil || *count.Due+count.InFlight > 0 {
			idle = 0
		}
		return idle == 2
	})
}

// await waits until a condition is true.
func await(t *testing.T, what string, is func() bool) {
	t.Helper()
	testenv.Retry(t, time.Minute, 50*time.Millisecond, func() error {
		if !is() {
			return errors.New("still waiting until " + what)
		}
		return nil
	})
}
