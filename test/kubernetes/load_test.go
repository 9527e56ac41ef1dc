package kubernetes

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	mathrand "math/rand/v2"
	"net"
	"net/mail"
	"strings"
	"sync"
	"time"

	"github.com/emersion/go-smtp"

	"quorumta/smtp/smtptest"
)

// Mail for heldDomain stays in the queue until the scenario ends, so that it is exposed to every disruption.
const (
	heldDomain    = "held.example"
	relayedDomain = "relayed.example"
)

// Mail counts as flowing within these limits. They allow for a failover on a busy machine, but not for waiting
// until a pod has been replaced.
const (
	maxAcceptGap   = 10 * time.Second
	maxDeliveryGap = 45 * time.Second
	// The submissions that a killed node was handling fail, and so do those until the Service has dropped it.
	maxFailures      = 5
	maxFailedPercent = 5 // in addition
)

// load submits mail through a release's Service, and is the next hop that receives it.
type load struct {
	release *release
	nextHop string // HOST:PORT
	stop    func() // ends the submissions and waits for them

	mu                   sync.Mutex
	acknowledged         map[string][sha256.Size]byte // body digests by message ID
	delivered            map[string][sha256.Size]byte
	accepts, deliveries  []time.Time
	failures, rejections int
	fewestNodes          int // the lowest number of running nodes
	withoutEndpoint      int // the number of samples in which the Service had no ready endpoint
}

func newLoad(r *release) *load {
	l := &load{release: r, stop: func() {}, acknowledged: map[string][sha256.Size]byte{}, delivered: map[string][sha256.Size]byte{}}
	listener, err := net.Listen("tcp", gatewayAddress+":0")
	must(r.t, err)
	l.nextHop = listener.Addr().String()
	hop := &smtptest.NextHop{OnData: l.recordDelivery, Discard: true}
	hop.Serve(r.t, listener)
	r.t.Cleanup(func() { l.stop() })
	return l
}

// start begins a new measurement, and submits five messages a second. Like a simple application, it does not
// retry them.
func (l *load) start() {
	l.stop()
	ctx, cancel := context.WithCancel(l.release.t.Context())
	var clients sync.WaitGroup
	l.stop = func() { cancel(); clients.Wait() }
	l.mu.Lock()
	l.accepts, l.deliveries = []time.Time{time.Now()}, []time.Time{time.Now()}
	l.failures, l.rejections, l.withoutEndpoint, l.fewestNodes = 0, 0, 0, maxNodes
	l.mu.Unlock()
	clients.Go(func() {
		for i := 0; pause(ctx, 200*time.Millisecond); i++ {
			clients.Go(func() { l.count(l.submit([]string{heldDomain, relayedDomain}[i%2], 10)) })
			l.sample()
		}
	})
}

// sample notes how many nodes are running and whether the Service has a ready endpoint.
func (l *load) sample() {
	r := l.release
	running, hasEndpoint := r.runningNodes(), r.hasReadyEndpoint()
	if !hasEndpoint {
		r.record("no ready endpoint, with %d nodes running", running)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.fewestNodes = min(l.fewestNodes, running)
	if !hasEndpoint {
		l.withoutEndpoint++
	}
}

func (l *load) count(err error) {
	if err == nil {
		return
	}
	l.release.record("a submission failed: %v", err)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.failures++
	if reply, ok := errors.AsType[*smtp.SMTPError](err); ok && !reply.Temporary() {
		l.rejections++
	}
}

// connect opens a session with one of the pods behind the Service.
func (l *load) connect() (*smtp.Client, error) {
	backends := l.release.cluster.backends(l.release.namespace, releaseName, "smtp")
	if len(backends) == 0 {
		return nil, errors.New("the Service has no ready endpoint")
	}
	conn, err := net.DialTimeout("tcp", backends[mathrand.N(len(backends))], 5*time.Second)
	if err != nil {
		return nil, err
	}
	client := smtp.NewClient(conn)
	client.CommandTimeout, client.SubmissionTimeout = time.Minute, time.Minute
	return client, nil
}

// submit sends a message whose body has the given number of random lines.
func (l *load) submit(domain string, lines int) error {
	id, random := rand.Text(), make([]byte, 57)
	var body strings.Builder
	for range lines {
		rand.Read(random)
		body.WriteString(base64.StdEncoding.EncodeToString(random) + "\r\n")
	}
	client, err := l.connect()
	if err != nil {
		return err
	}
	defer client.Close()
	message := "From: app@sender.example\r\nSubject: " + id + "\r\n\r\n" + body.String()
	if err := client.SendMail("app@sender.example", []string{"user@" + domain}, strings.NewReader(message)); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.acknowledged[id], l.accepts = sha256.Sum256([]byte(body.String())), append(l.accepts, time.Now())
	return nil
}

// awaitProgress waits until more mail has been accepted and delivered.
func (l *load) awaitProgress() {
	l.release.t.Helper()
	counts := func() (accepts, deliveries int) {
		l.mu.Lock()
		defer l.mu.Unlock()
		return len(l.accepts), len(l.deliveries)
	}
	oldAccepts, oldDeliveries := counts()
	waitFor(l.release.t, "mail to flow", func() error {
		if accepts, deliveries := counts(); accepts < oldAccepts+10 || deliveries < oldDeliveries+4 {
			return fmt.Errorf("%d messages accepted and %d delivered", accepts-oldAccepts, deliveries-oldDeliveries)
		}
		return nil
	})
}

// checkFlow stops the submissions and fails the test if mail was interrupted since start.
func (l *load) checkFlow() {
	t := l.release.t
	t.Helper()
	l.awaitProgress()
	l.stop()
	l.mu.Lock()
	defer l.mu.Unlock()
	acceptGap, deliveryGap, total := longestGap(l.accepts), longestGap(l.deliveries), len(l.accepts)-1+l.failures
	summary := fmt.Sprintf("%d of %d submissions failed, %d permanently; longest time without acceptance %.1f s, without delivery %.1f s",
		l.failures, total, l.rejections, acceptGap.Seconds(), deliveryGap.Seconds())
	if l.rejections > 0 || 100*(l.failures-maxFailures) > maxFailedPercent*total || acceptGap > maxAcceptGap || deliveryGap > maxDeliveryGap {
		t.Error("mail was interrupted: " + summary)
	} else {
		t.Log(summary)
	}
	if l.fewestNodes < 2 {
		t.Errorf("quorum was lost: only %d nodes were running", l.fewestNodes)
	}
	if l.withoutEndpoint > 0 {
		t.Errorf("the Service had no ready endpoint in %d of %d samples", l.withoutEndpoint, total)
	}
}

func longestGap(times []time.Time) (gap time.Duration) {
	for i := 1; i < len(times); i++ {
		gap = max(gap, times[i].Sub(times[i-1]))
	}
	return gap
}

// checkDelivered returns an error unless every acknowledged message has arrived intact.
func (l *load) checkDelivered() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	missing := 0
	for id, digest := range l.acknowledged {
		if l.delivered[id] != digest {
			missing++
		}
	}
	if missing > 0 {
		return fmt.Errorf("%d of %d acknowledged messages are missing or damaged", missing, len(l.acknowledged))
	}
	return nil
}

// recordDelivery records the arrival of a message at the next hop.
func (l *load) recordDelivery(m smtptest.Message) error {
	message, err := mail.ReadMessage(strings.NewReader(m.Content))
	if err != nil {
		return err
	}
	body, err := io.ReadAll(message.Body)
	if err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.delivered[message.Header.Get("Subject")] = sha256.Sum256(body)
	l.deliveries = append(l.deliveries, time.Now())
	return nil
}
