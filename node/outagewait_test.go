package node

import (
	"fmt"
	"net"
	"net/textproto"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"quorumta/internal/testenv"
	"quorumta/queue/event"
)

// socketHost is a stageHost whose SMTP clients look like those of a TCP socket.
type socketHost struct{ stageHost }

func (h socketHost) Listen(address string) (net.Listener, error) {
	l, err := h.stageHost.Listen(address)
	if clients, ok := l.(addressedClients); ok {
		return socketClients{clients.Listener, h.ip}, err
	}
	return l, err
}

type socketClients struct {
	net.Listener
	ip string
}

func (l socketClients) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return socketClient{addressedClient{conn}, conn.(peerWatcher), l.ip}, nil
}

type peerWatcher interface {
	PeerClosed() bool
	AwaitPeerClose() error
}

type socketClient struct {
	addressedClient
	peerWatcher
	ip string
}

func (c socketClient) LocalAddr() net.Addr { return &net.TCPAddr{IP: net.ParseIP(c.ip), Port: 25} }

// sessionSteps are the steps of a steppedSession.
var sessionSteps = []string{"greeting", "HELO", "MAIL", "RCPT", "DATA", "header", "body", "dot"}

// steppedSession is one attempt of a device to send a message to n1.
type steppedSession struct {
	sim           *deviceSim
	from, subject string
	lines         int
	conn          net.Conn
	text          *textproto.Conn
	// next indexes sessionSteps. code is the latest reply, or 0 after a timeout.
	next, code int
	endedAt    time.Time
}

func (s *deviceSim) newSession(from, subject string, lines int) *steppedSession {
	return &steppedSession{sim: s, from: from, subject: subject, lines: lines, code: 200}
}

// runUntil takes the steps before the one with the index, and disconnects after the last or a failure.
func (x *steppedSession) runUntil(index int, timeout time.Duration) {
	for ; x.next < index && x.code >= 200 && x.code < 400; x.next++ {
		x.step(sessionSteps[x.next], timeout)
	}
	if index == len(sessionSteps) {
		x.endedAt = time.Now()
		_ = x.conn.Close()
	}
}

func (x *steppedSession) step(name string, timeout time.Duration) {
	if name == "greeting" {
		conn, err := x.sim.network.Host(x.from).Dial(x.sim.t.Context(), stageHosts["n1"]+":25")
		if err != nil {
			panic(err)
		}
		x.conn = conn
		x.text = textproto.NewConn(conn)
	}
	body := strings.Repeat(deviceLine, x.lines)
	input := map[string]string{
		"HELO": "HELO ups.example\r\n", "MAIL": "MAIL FROM:<ups@else.example>\r\n", "RCPT": "RCPT TO:<pager@else.example>\r\n", "DATA": "DATA\r\n",
		"header": fmt.Sprintf("Subject: %s\r\nX-Test: %[1]s\r\n\r\n", x.subject), "body": body, "dot": body + ".\r\n",
	}
	_ = x.conn.SetDeadline(time.Now().Add(timeout))
	_, _ = x.conn.Write([]byte(input[name])) // a failure shows in the reply
	if name != "header" && name != "body" {
		x.code, _, _ = x.text.ReadResponse(0)
	}
}

// simulateWaiting runs a test on the README's cluster. settings is added to its configuration.
func simulateWaiting(t *testing.T, settings string, test func(*deviceSim)) {
	testenv.SkipIfShort(t, "simulates whole nodes")
	simulateDevicesWith(t, func(s *deviceSim) {
		s.withoutFallback = true
		s.settings = settings
	}, test)
}

// sessionsAtEachStep returns sessions with a small and a large message that have stopped before each step.
func (s *deviceSim) sessionsAtEachStep(name string) (sessions []*steppedSession) {
	for i, step := range sessionSteps {
		for _, lines := range []int{1, 2 * event.MaxPartBytes / len(deviceLine)} {
			x := s.newSession("10.0.9.9", fmt.Sprint(name, "-", step, "-", lines), lines)
			x.runUntil(i, time.Minute)
			sessions = append(sessions, x)
		}
	}
	return sessions
}

// finishSessions takes the remaining steps of the sessions in the background.
func finishSessions(running *sync.WaitGroup, sessions []*steppedSession, timeout time.Duration) {
	for _, x := range sessions {
		running.Go(func() { x.runUntil(len(sessionSteps), timeout) })
	}
}

// expectQueuedOnce checks that the cluster has queued and delivered exactly the messages that got 250.
func (s *deviceSim) expectQueuedOnce(sessions []*steppedSession) {
	queued := map[string]int{}
	for _, history := range s.drain() {
		if a, ok := history[0].Event.(*event.Accepted); ok {
			queued[a.Subject]++
		}
	}
	for _, x := range sessions {
		want := 0
		if x.code == 250 {
			want = 1
		}
		if arrived := len(strings.Fields(s.receivers(x.subject))); queued[x.subject] != want || arrived != want {
			s.t.Errorf("%s got %d, was queued %d times and has arrived %d times", x.subject, x.code, queued[x.subject], arrived)
		}
	}
}

// outages begin and end a disturbance that leaves n1 without a quorum.
var outages = map[string]struct{ begin, end func(*deviceSim) }{
	"partition": {func(s *deviceSim) { s.isolate("n1") }, func(s *deviceSim) { s.network.Heal() }},
	"pause": {
		func(s *deviceSim) {
			s.network.Pause("n2")
			s.network.Pause("n3")
		},
		func(s *deviceSim) {
			s.network.Resume("n2")
			s.network.Resume("n3")
		},
	},
	"reboots": {
		func(s *deviceSim) {
			s.nodes["n2"].cutPower(0)
			s.nodes["n3"].cutPower(0)
		},
		func(s *deviceSim) {
			s.start("n2")
			s.start("n3")
		},
	},
}

func TestClientsWaitOutABriefOutage(t *testing.T) {
	for name, outage := range outages {
		t.Run(name, func(t *testing.T) {
			simulateWaiting(t, "", func(s *deviceSim) {
				unnoticed := s.sessionsAtEachStep("unnoticed")
				noticed := s.sessionsAtEachStep("noticed")
				impatient := s.sessionsAtEachStep("impatient")
				var running sync.WaitGroup
				outage.begin(s)
				finishSessions(&running, unnoticed, time.Minute)
				time.Sleep(6 * time.Second)
				finishSessions(&running, noticed, time.Minute)
				finishSessions(&running, impatient, 3*time.Second)
				time.Sleep(14 * time.Second)
				ended := time.Now()
				outage.end(s)
				running.Wait()
				for _, x := range slices.Concat(unnoticed, noticed) {
					if x.code != 250 || x.endedAt.Before(ended) {
						t.Errorf("%s got %d, %v after the outage", x.subject, x.code, x.endedAt.Sub(ended))
					}
				}
				for _, x := range impatient {
					if x.code != 0 {
						t.Errorf("%s got %d instead of timing out", x.subject, x.code)
					}
				}
				s.expectQueuedOnce(slices.Concat(unnoticed, noticed, impatient))
				log, err := os.ReadFile(filepath.Join(s.dir, "n1.log"))
				s.must(err)
				for _, want := range []string{`"stage":"connect"`, `"stage":"mail"`, `"stage":"data"`, `"outcome":"resumed"`, `"outcome":"disconnected"`} {
					if !slices.ContainsFunc(strings.Split(string(log), "\n"), func(line string) bool {
						return strings.Contains(line, "waited for the queue") && strings.Contains(line, want)
					}) {
						t.Errorf("the log has no wait with %s", want)
					}
				}
			})
		})
	}
}

// expectRefusals checks that each session was refused within the times that limits returns for it.
func (s *deviceSim) expectRefusals(sessions []*steppedSession, since time.Time, limits func(*steppedSession) (least, most time.Duration)) {
	for _, x := range sessions {
		least, most := limits(x)
		if took := x.endedAt.Sub(since); (x.code != 421 && x.code != 451) || took < least || took > most {
			s.t.Errorf("%s got %d after %v, want 421 or 451 after %v to %v", x.subject, x.code, took, least, most)
		}
	}
}

func promptly(*steppedSession) (least, most time.Duration) { return 0, 5 * time.Second }

func TestWaitingEndsAtItsLimits(t *testing.T) {
	simulateWaiting(t, "", func(s *deviceSim) {
		waiting := s.sessionsAtEachStep("waiting")
		late := s.sessionsAtEachStep("late")
		untrusted := []*steppedSession{s.newSession("198.51.100.7", "untrusted-greeting", 1), s.newSession("198.51.100.7", "untrusted-MAIL", 1)}
		untrusted[1].runUntil(slices.Index(sessionSteps, "MAIL"), time.Minute)
		var running sync.WaitGroup
		s.isolate("n1")
		time.Sleep(6 * time.Second)
		since := time.Now()
		finishSessions(&running, slices.Concat(waiting, untrusted), time.Minute)
		running.Wait()
		s.expectRefusals(untrusted, since, promptly)
		s.expectRefusals(waiting, since, func(x *steppedSession) (least, most time.Duration) {
			if x.next == len(sessionSteps) { // submit_wait
				return 30 * time.Second, 34 * time.Second
			}
			return 39 * time.Second, 42 * time.Second
		})

		since = time.Now()
		finishSessions(&running, late, time.Minute)
		running.Wait()
		s.expectRefusals(late, since, promptly)
		s.expectQueuedOnce(slices.Concat(waiting, late, untrusted))

		// The next outage has a limit of its own, and a stop ends the wait.
		stopped := s.sessionsAtEachStep("stopped")
		s.loseQuorum()
		time.Sleep(5 * time.Second)
		since = time.Now()
		finishSessions(&running, stopped, time.Minute)
		time.Sleep(10 * time.Second)
		running.Go(s.nodes["n1"].stop)
		running.Wait()
		s.expectRefusals(stopped, since, func(*steppedSession) (least, most time.Duration) { return 10 * time.Second, 22 * time.Second })
	})
}

// A slow client's message is spooled while there is no shard, so its time limit begins only with the final dot.
func TestSlowContentOutlastsAnOutage(t *testing.T) {
	simulateWaiting(t, "submit_wait: 10s", func(s *deviceSim) {
		sessions := s.sessionsAtEachStep("slow")[2*slices.Index(sessionSteps, "RCPT"):]
		s.loseQuorum()
		var running sync.WaitGroup
		for _, x := range sessions {
			running.Go(func() { x.runUntil(slices.Index(sessionSteps, "dot"), 10*time.Second) })
		}
		time.Sleep(30 * time.Second)
		finishSessions(&running, sessions, time.Minute)
		time.Sleep(3 * time.Second)
		s.network.Heal()
		running.Wait()
		for _, x := range sessions {
			if x.code != 250 {
				t.Errorf("%s got %d", x.subject, x.code)
			}
		}
		s.expectQueuedOnce(sessions)
	})
}

func TestNobodyWaitsWithoutTheKey(t *testing.T) {
	simulateWaiting(t, "outage_wait: 0s", func(s *deviceSim) {
		sessions := s.sessionsAtEachStep("prompt")
		s.isolate("n1")
		time.Sleep(6 * time.Second)
		since := time.Now()
		var running sync.WaitGroup
		finishSessions(&running, sessions, time.Minute)
		running.Wait()
		s.expectRefusals(sessions, since, promptly)
		if err := s.nodes["n1"].checkFallbackReady(); err == nil || strings.Contains(err.Error(), "waiting") {
			t.Errorf("/readyz?fallback reports %v", err)
		}
		s.expectQueuedOnce(sessions)
	})
}

func TestReadinessSaysWhetherAQuorumCanExistElsewhere(t *testing.T) {
	simulateWaiting(t, "", func(s *deviceSim) {
		expect := func(suffix string) {
			t.Helper()
			if err := s.nodes["n1"].checkFallbackReady(); err == nil || !strings.HasSuffix(err.Error(), suffix) {
				t.Errorf("/readyz?fallback reports %v, want the ending %q", err, suffix)
			}
		}
		s.loseQuorum()
		expect("; clients are kept waiting")
		s.heal()

		s.nodes["n2"].drainGraceNanos.Store(int64(2 * time.Second))
		s.nodes["n2"].stop()
		time.Sleep(5 * time.Second)
		s.loseQuorum()
		expect("no quorum exists elsewhere")
		time.Sleep(time.Minute)
		expect("can be reached")

		s.start("n2")
		s.heal()
		time.Sleep(5 * time.Second)
		s.loseQuorum()
		expect("; clients are kept waiting")
	})
}

func TestClientsInNoWaitAreRefusedPromptly(t *testing.T) {
	testenv.SkipIfShort(t, "simulates whole nodes")
	simulateDevicesWith(t, func(s *deviceSim) {
		s.withoutFallback = true
		s.edits = []string{"{name: mx,", "{name: mx, no_wait: applications,", "\nnets:", "\nnets:\n  applications: [10.0.9.9]"}
	}, func(s *deviceSim) {
		applications := s.sessionsAtEachStep("application")
		device := s.newSession("10.0.9.8", "device", 1)
		s.isolate("n1")
		time.Sleep(6 * time.Second)
		since := time.Now()
		var running sync.WaitGroup
		finishSessions(&running, append(applications, device), time.Minute)
		time.Sleep(10 * time.Second)
		s.network.Heal()
		running.Wait()
		s.expectRefusals(applications, since, promptly)
		if device.code != 250 {
			t.Errorf("a client outside no_wait got %d", device.code)
		}
		s.expectQueuedOnce(append(applications, device))
	})
}
