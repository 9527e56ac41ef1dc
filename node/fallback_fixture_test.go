package node

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	gosmtp "github.com/emersion/go-smtp"

	"quorumta/config"
	"quorumta/config/value"
	"quorumta/internal/encryption"
	"quorumta/node/setup"
	"quorumta/queue"
	"quorumta/queue/event"
	"quorumta/queue/fallback"
	"quorumta/queue/query"
	"quorumta/queue/state"
	"quorumta/smtp/smtptest"
	"quorumta/test/sim"
)

const (
	// deviceLine is repeated in the body of each message.
	deviceLine = "The UPS is on battery.\r\n"
	// deviceLatency is the one-way latency of the network.
	deviceLatency = time.Millisecond
)

var deviceNodes = []string{"n1", "n2", "n3"}

// deviceEdits changes the configuration that "init --smarthost --trust --fallback-queue" writes.
var deviceEdits = []string{
	", tls: verify}", "}",
	"\n  rcpt:", "\n  rcpt:\n" +
		"    - {name: ups, if: client.ip in nets.trusted, application: ups}\n" +
		"    - {name: review, if: 'client.ip in nets.trusted && rcpt.local == \"held\"', do: hold}\n" +
		"    - {name: archive, if: 'client.ip in nets.trusted && rcpt.local == \"audited\"', do: accept, journal: archive@else.example}",
	"\nrouters:", "\nrouters:\n  - {name: teams, redirect: {files: [../teams]}}",
	"\ndsn:", "\nencryption: {key_file: ../keys}\ndns: {zones: {example: {file: ../empty.zone}, arpa: {file: ../empty.zone}}}\ndsn:",
}

// mailCopy identifies the copies of a message for one recipient.
type mailCopy struct{ subject, to string }

// deviceProcess is one run of a node.
type deviceProcess struct {
	*node
	// stop drains the node and waits for it. cutPower ends it at once, and keeps a percentage of its unsynced data.
	stop     func()
	cutPower func(keepPercent int)
}

// deviceSim is a cluster of three whole nodes with encryption and fallback queues, a smarthost, and a device that
// never retries. It runs in virtual time.
type deviceSim struct {
	t       *testing.T
	dir     string
	network *sim.Network
	nodes   map[string]*deviceProcess
	// withoutFallback omits the fallback queues, as the README's installation does. settings is added to the configuration.
	withoutFallback bool
	settings        string
	// edits holds pairs of old and new text in the configuration, in addition to deviceEdits.
	edits []string

	mu    sync.Mutex // guards all below
	disks map[string]*sim.Disk
	// crashAt, unless it is nil, reports whether the power fails at a step of a fallback queue. It is then cleared.
	crashAt func(step string) bool
	// skipsMarkSync plants a bug: the handover mark is not synced before the commit.
	skipsMarkSync bool
	// failsMark makes it impossible to write the handover mark.
	failsMark bool
	// defers makes the smarthost defer the recipient "slow".
	defers bool
	// sentAt is when the device began to send each subject.
	sentAt       map[string]time.Time
	acknowledged []mailCopy
	arrived      map[mailCopy]int
}

// simulateDevices runs a test on a healthy cluster.
func simulateDevices(t *testing.T, test func(*deviceSim)) {
	simulateDevicesWith(t, func(*deviceSim) {}, test)
}

// simulateDevicesWith is simulateDevices with a function that changes the setup.
func simulateDevicesWith(t *testing.T, change, test func(*deviceSim)) {
	var stalls sim.StallResolver
	stalls.InSubprocess(t, func() {
		synctest.Test(t, func(t *testing.T) {
			s := &deviceSim{
				t: t, dir: t.TempDir(), network: sim.NewNetwork(), sentAt: map[string]time.Time{},
				nodes: map[string]*deviceProcess{}, disks: map[string]*sim.Disk{}, arrived: map[mailCopy]int{},
			}
			change(s)
			s.network.SetLatency(func(_, _ string) time.Duration { return deviceLatency })
			s.writeFiles()
			port, err := s.network.Host("outside").Listen("192.0.2.25:587")
			s.must(err)
			defer time.Sleep(2 * time.Minute) // lets the timers of closed connections expire
			defer (&smtptest.NextHop{OnRcpt: s.checkRecipient, OnData: s.countArrival, Discard: true}).Serve(t, port)()
			defer s.close()
			for _, name := range deviceNodes {
				s.addDisk(name, stalls.NewDisk())
				s.start(name)
			}
			s.heal()
			time.Sleep(2 * time.Second)
			test(s)
		})
	})
}

func (s *deviceSim) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *deviceSim) locked(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

func (s *deviceSim) await(what string, done func() bool) {
	s.t.Helper()
	for start := time.Now(); !done(); time.Sleep(200 * time.Millisecond) {
		if time.Since(start) > 2*time.Minute {
			s.t.Fatalf("timed out waiting for %s", what)
		}
	}
}

func (s *deviceSim) writeFiles() {
	s.must(setup.Write(setup.Plan{
		Dir: s.dir, Nodes: setup.PlanNodesOnHosts(stageHosts, deviceNodes, 7900), Domain: "corp.example", Now: time.Now(),
		Smarthost: "192.0.2.25:587", Trust: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")}, FallbackQueue: !s.withoutFallback,
	}))
	files := map[string]string{
		"empty.zone": "@ 60 SOA ns. root. 1 60 60 60 60\n", "keys": encryption.GenerateKey(), "teams": "team@else.example ann@else.example\n",
	}
	for _, name := range deviceNodes {
		text, err := os.ReadFile(filepath.Join(s.dir, name, "quorumta.yaml"))
		s.must(err)
		if s.settings != "" {
			text = append(text, s.settings+"\n"...)
		}
		files[name+"/quorumta.yaml"] = strings.NewReplacer(slices.Concat(deviceEdits, s.edits)...).Replace(string(text))
	}
	for name, text := range files {
		s.must(os.WriteFile(filepath.Join(s.dir, name), []byte(text), 0o600))
	}
}

// addDisk gives a node a disk on which its data directory survives a power cut.
func (s *deviceSim) addDisk(name string, disk *sim.Disk) {
	path := filepath.Join(s.dir, name, "data")
	s.must(disk.MkdirAll(path, 0o700))
	for path != "/" {
		path = filepath.Dir(path)
		dir, err := disk.OpenDir(path)
		s.must(err)
		s.must(errors.Join(dir.Sync(), dir.Close()))
	}
	s.locked(func() { s.disks[name] = disk })
}

// start starts or restarts a node.
func (s *deviceSim) start(name string) {
	if old := s.nodes[name]; old != nil {
		old.stop()
	}
	f, err := config.Load(filepath.Join(s.dir, name, "quorumta.yaml"), "")
	s.must(err)
	f.Admin = value.Admin{}
	f.DrainGrace = 0
	f.Keep.FreeDisk = 16e6 // which keeps the ballast small
	f.DataDir = filepath.Join(s.dir, name, "data")
	f.Log.To = filepath.Join(s.dir, name+".log")
	s.must(os.MkdirAll(f.DataDir, 0o700))
	ctx, cancel := context.WithCancel(context.Background())
	p := &deviceProcess{}
	disk := &steppedDisk{sim: s, process: p}
	s.locked(func() { disk.Disk = s.disks[name] })
	p.node = &node{startConfig: f, version: "test", machine: machine{network: stageHost{s.network.Host(name), stageHosts[name]}, disk: disk}}
	if s.withoutFallback {
		p.machine.network = socketHost{stageHost{s.network.Host(name), stageHosts[name]}}
	}
	var running sync.WaitGroup
	p.stop = func() {
		cancel()
		running.Wait()
	}
	p.cutPower = func(keepPercent int) {
		s.network.Crash(name)
		found := disk.PowerLoss(keepPercent, rand.New(rand.NewPCG(1, 2)))
		s.locked(func() { s.disks[name] = found })
		cancel()
	}
	running.Go(func() {
		if err := runNode(ctx, p.node, nil); err != nil && ctx.Err() == nil {
			s.t.Errorf("%s: %v", name, err)
		}
	})
	s.nodes[name] = p
	s.await("the start of "+name, func() bool {
		synctest.Wait()
		return p.smtp != nil
	})
}

func (s *deviceSim) close() {
	var stopping sync.WaitGroup
	for _, p := range s.nodes {
		stopping.Go(p.stop)
	}
	stopping.Wait()
	if text, _ := os.ReadFile(filepath.Join(s.dir, "n1.log")); s.t.Failed() {
		s.t.Logf("the end of the log of n1:\n%s", text[max(0, len(text)-8000):])
	}
}

// isolate partitions a node from the other nodes.
func (s *deviceSim) isolate(name string) {
	for _, other := range deviceNodes {
		if other != name {
			s.network.Partition(name, other)
		}
	}
}

// loseQuorum isolates n1, and waits until it has noticed.
func (s *deviceSim) loseQuorum() {
	s.isolate("n1")
	s.await("the loss of quorum", func() bool { return s.nodes["n1"].readiness.Err() != nil })
}

// heal repairs the network, and waits until all mail has been handed over.
func (s *deviceSim) heal() {
	s.network.Heal()
	for name, p := range s.nodes {
		s.await("the handover of "+name, func() bool { return p.queue.Ready() == nil && p.fallback.Len() == 0 })
	}
}

// send makes one attempt to submit a message to users at else.example. The user "tracked" requests a success DSN.
func (s *deviceSim) send(node, subject string, lines int, users ...string) error {
	s.locked(func() { s.sentAt[subject] = time.Now() })
	conn, err := s.network.Host("10.0.9.9").Dial(s.t.Context(), stageHosts[node]+":25")
	if err != nil {
		return err
	}
	client := gosmtp.NewClient(conn)
	defer client.Close()
	client.CommandTimeout = 15 * time.Second
	client.SubmissionTimeout = 15 * time.Second
	if err := client.Mail("ups@else.example", nil); err != nil {
		return err
	}
	for _, user := range users {
		var options gosmtp.RcptOptions
		if user == "tracked" {
			options.Notify = []gosmtp.DSNNotify{gosmtp.DSNNotifySuccess}
		}
		if err := client.Rcpt(user+"@else.example", &options); err != nil {
			return err
		}
	}
	w, err := client.Data()
	if err != nil {
		return err
	}
	fmt.Fprintf(w, "Subject: %s\r\nX-Test: %[1]s\r\n\r\n%s", subject, strings.Repeat(deviceLine, lines))
	if err := w.Close(); err != nil {
		return err
	}
	for _, user := range users {
		s.locked(func() {
			s.acknowledged = append(s.acknowledged, mailCopy{subject, strings.Replace(user, "team", "ann", 1)})
		})
	}
	return nil
}

func (s *deviceSim) checkRecipient(_ smtptest.Message, to string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case to == "unknown@else.example":
		return smtptest.ReplyError("550 5.1.1 User unknown")
	case to == "slow@else.example" && s.defers:
		return smtptest.ReplyError("450 4.2.0 Mailbox busy")
	}
	return nil
}

// countArrival counts a message, or a report that quotes it.
func (s *deviceSim) countArrival(m smtptest.Message) error {
	_, rest, _ := strings.Cut(m.Content, "X-Test: ")
	subject, _, _ := strings.Cut(rest, "\r\n")
	for _, to := range m.To {
		s.locked(func() { s.arrived[mailCopy{subject, strings.TrimSuffix(to, "@else.example")}]++ })
	}
	return nil
}

// receivers returns the sorted users who have received a message, once for each copy.
func (s *deviceSim) receivers(subject string) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	var users []string
	for c, count := range s.arrived {
		if c.subject == subject {
			users = append(users, slices.Repeat([]string{c.to}, count)...)
		}
	}
	slices.Sort(users)
	return strings.Join(users, " ")
}

// drain lets the cluster deliver all mail, and returns the histories.
func (s *deviceSim) drain() (histories [][]state.Record) {
	s.locked(func() { s.defers = false })
	s.heal()
	q := s.nodes["n2"].queue
	s.await("an empty queue", func() bool {
		time.Sleep(3 * time.Second)
		histories = nil
		empty := true
		stale, err := q.EachHistory(s.t.Context(), query.Span{}, func(h *query.History) error {
			histories = append(histories, h.Records)
			if h.Queued {
				empty = false
				_ = q.ApplyAction(s.t.Context(), queue.ActionRelease, h.Records[0].ID, "test", "")
				_ = q.ApplyAction(s.t.Context(), queue.ActionRetry, h.Records[0].ID, "test", "")
			}
			return nil
		})
		return err == nil && len(stale) == 0 && empty
	})
	return histories
}

// violations drains the cluster, and describes the acknowledged mail that is lost and the duplicates that are not
// recorded as in doubt.
func (s *deviceSim) violations() (found []string) {
	doubts := map[mailCopy]int{}
	handedOver := 0
	for _, history := range s.drain() {
		a, ok := history[0].Event.(*event.Accepted)
		if !ok {
			continue
		}
		if slices.Contains(a.Rules, event.FallbackQueueMarker) {
			handedOver++
		}
		recipients := slices.Clone(a.Envelope.Recipients)
		for _, r := range history {
			switch e := r.Event.(type) {
			case *event.Expanded:
				recipients = append(recipients, e.Children[0].Recipient)
			case *event.InDoubt:
				for _, n := range e.Recipients {
					doubts[mailCopy{a.Subject, recipients[n].Address.Local}]++
				}
			}
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.t.Logf("%d recipients acknowledged, %d in doubt; %d messages handed over", len(s.acknowledged), len(doubts), handedOver)
	if handedOver == 0 {
		s.t.Error("no message has passed through a fallback queue")
	}
	for _, c := range s.acknowledged {
		if s.arrived[c] == 0 {
			found = append(found, fmt.Sprintf("lost: %v", c))
		}
	}
	for c, count := range s.arrived {
		if count > 1+doubts[c] {
			found = append(found, fmt.Sprintf("unrecorded duplicate: %v", c))
		}
	}
	return found
}

// duplicates returns the copies that have arrived more than once.
func (s *deviceSim) duplicates() (found []mailCopy) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c, count := range s.arrived {
		if count > 1 {
			found = append(found, c)
		}
	}
	return found
}

// steppedDisk lets the power fail before each change to a message in the fallback queue.
type steppedDisk struct {
	*sim.Disk
	sim     *deviceSim
	process *deviceProcess
	// marked is set between a handover mark and the sync of the directory. The simulation's mutex guards it.
	marked bool
}

// step cuts the power if the simulation has chosen this step.
func (d *steppedDisk) step(name, path string) {
	if !isFallbackPath(path) {
		return
	}
	s := d.sim
	s.mu.Lock()
	crashes := s.crashAt != nil && s.crashAt(name+filepath.Ext(path))
	if crashes {
		s.crashAt = nil
	}
	s.mu.Unlock()
	if crashes {
		d.process.cutPower(0)
	}
}

func isFallbackPath(path string) bool {
	return strings.Contains(path, "/data/"+fallback.Dir) && !strings.Contains(path, ".json")
}

func (d *steppedDisk) wrap(path string, f vfs.File, err error) (vfs.File, error) {
	if err != nil || !isFallbackPath(path) {
		return f, err
	}
	return steppedFile{f, d, path}, nil
}

func (d *steppedDisk) Create(path string, c vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := d.Disk.Create(path, c)
	return d.wrap(path, f, err)
}

func (d *steppedDisk) OpenReadWrite(path string, c vfs.DiskWriteCategory, o ...vfs.OpenOption) (vfs.File, error) {
	d.step("append", path)
	f, err := d.Disk.OpenReadWrite(path, c, o...)
	return d.wrap(path, f, err)
}

func (d *steppedDisk) OpenDir(path string) (vfs.File, error) {
	f, err := d.Disk.OpenDir(path)
	return d.wrap(path, f, err)
}

func (d *steppedDisk) Rename(from, to string) error {
	d.step("rename", to)
	if strings.HasSuffix(to, ".handover") {
		d.sim.mu.Lock()
		defer d.sim.mu.Unlock()
		if d.sim.failsMark {
			return os.ErrPermission
		}
		d.marked = true
	}
	return d.Disk.Rename(from, to)
}

func (d *steppedDisk) Remove(path string) error {
	d.step("remove", path)
	return d.Disk.Remove(path)
}

type steppedFile struct {
	vfs.File
	disk *steppedDisk
	path string
}

func (f steppedFile) Sync() error {
	d := f.disk
	d.step("sync", f.path)
	var syncsMark, skips bool
	d.sim.locked(func() {
		syncsMark = d.marked && filepath.Base(f.path) == fallback.Dir
		skips = syncsMark && d.sim.skipsMarkSync
		d.marked = d.marked && !syncsMark
	})
	if skips {
		return nil
	}
	err := f.File.Sync()
	if syncsMark {
		d.step("propose", f.path)
		time.AfterFunc(deviceLatency*3/2, func() { d.step("await commit", f.path) })
	}
	return err
}
