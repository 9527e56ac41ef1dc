package postfix

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"net/textproto"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"quorumta/internal/lazyregexp"
	"quorumta/internal/netutil"
	"quorumta/migrate"
)

// replyTimeout limits one SMTP session, and queueTimeout the wait for the queue to empty.
const (
	replyTimeout = time.Minute
	queueTimeout = 5 * time.Minute
)

// queryInstance offers the probes to one instance for their replies and routes, and to a second one for the form in which
// they would leave.
func queryInstance(ctx context.Context, c instanceConfig, probes []migrate.Probe) ([]migrate.ProbeResult, error) {
	answers, err := queryRoutes(ctx, c, probes)
	if err != nil {
		return nil, err
	}
	return answers, captureOutbound(ctx, c, probes, answers)
}

// queryRoutes returns the replies and routes. An answer has an empty Form if captureOutbound can fill it in.
func queryRoutes(ctx context.Context, c instanceConfig, probes []migrate.Probe) ([]migrate.ProbeResult, error) {
	x, err := startInstance(c)
	if err != nil {
		return nil, err
	}
	defer x.stop()
	answers := make([]migrate.ProbeResult, len(probes))
	ids := make([]string, len(probes))
	for i, p := range probes {
		answers[i], ids[i], err = x.offer(ctx, p, i)
		if err != nil {
			return nil, err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, queueTimeout)
	defer cancel()
	if err := x.await(ctx, x.isIdle); err != nil {
		return nil, err
	}
	lines := x.log.lines()
	if len(lines) == 0 { // every message would look discarded
		return nil, x.withLoggedError(errors.New("the Postfix instance wrote nothing to its log"))
	}
	messages := x.parseLog(lines)
	for i, id := range ids {
		if id != "" {
			answers[i] = x.collectResult(messages, id)
		}
	}
	return answers, nil
}

// ownFailure matches a reply that shows that Postfix could not evaluate its configuration.
var ownFailure = lazyregexp.New(`^451 4\.3\.[05] .*(Server configuration|Temporary lookup failure|queue file write error)`)

// offer runs an SMTP session for a probe, whose body is its number. It returns the rejection, or else the queue ID.
func (in *probeInstance) offer(ctx context.Context, p migrate.Probe, number int) (a migrate.ProbeResult, id string, err error) {
	service := slices.IndexFunc(in.Services, func(s instanceService) bool { return s.Command == "smtpd" && s.Name == p.Listener })
	if service < 0 {
		return migrate.ProbeResult{UnknownReason: "Postfix has no listener at " + p.Listener}, "", nil
	}
	ctx, cancel := context.WithTimeout(ctx, replyTimeout)
	defer cancel()
	defer context.AfterFunc(in.log.broken, cancel)()
	conn, err := in.dial(ctx, service)
	if err != nil {
		return a, "", err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	address := p.Client.String()
	name := cmp.Or(p.Name, "[UNAVAILABLE]")
	if p.Client.Is6() {
		address = "IPV6:" + address
	}
	text := textproto.NewConn(conn)
	for i, command := range []string{
		"", "XCLIENT ADDR=" + address + " NAME=" + name + " REVERSE_NAME=" + name +
			" LOGIN=" + strings.ReplaceAll(cmp.Or(p.Login, "[UNAVAILABLE]"), "+", "+2B"),
		"EHLO " + p.Helo, "MAIL FROM:<" + p.Sender + ">", "RCPT TO:<" + p.Recipient + "> NOTIFY=NEVER", "DATA",
		strings.Join(p.Header(), "\r\n") + "\r\n\r\n" + strconv.Itoa(number) + "\r\n.",
	} {
		if i > 0 {
			_ = text.PrintfLine("%s", command) // reading the reply fails too
		}
		code, message, err := text.ReadResponse(0)
		if err != nil {
			return a, "", in.withLoggedError(errors.Join(ctx.Err(), err))
		}
		reply := strconv.Itoa(code) + " " + message
		switch {
		case ownFailure.MatchString(reply):
			return migrate.ProbeResult{UnknownReason: "Postfix could not read a table or evaluate a restriction"}, "", nil
		case code >= 400:
			return migrate.ProbeResult{Reply: reply}, "", nil
		}
		_, id, _ = strings.Cut(message, "queued as ")
	}
	return migrate.ProbeResult{UnknownReason: "Postfix did not report a queue ID"}, id, nil
}

// isIdle reports whether all mail has been processed: the queues are empty, and nothing was logged while they
// were read.
func (in *probeInstance) isIdle() bool {
	before := len(in.log.lines())
	for _, name := range []string{"incoming", "active", "incoming"} {
		if files, err := os.ReadDir(in.queuePath(name)); err != nil || len(files) > 0 {
			return false
		}
	}
	return len(in.log.lines()) == before
}

// loggedMessage is what the log says about one queue ID.
type loggedMessage struct {
	sender string
	routes []migrate.ProbeRoute
	// forwarded lists the queue IDs of the copies that local(8) has made.
	forwarded []string
	// hasCustomTransport is set if a recipient is not sent by an SMTP service with the settings of main.cf.
	hasCustomTransport bool
}

var (
	// senderRecord matches the queue manager's record of a message.
	senderRecord = lazyregexp.New(`/qmgr\[\d+\]: (\w+): from=<(.*)>, size=`)
	// deliveryRecord captures the syslog name, the queue ID, the recipient, the status and its reason.
	deliveryRecord = lazyregexp.New(`(\S+)/\w+\[\d+\]: (\w+): to=<([^>]*)>,.* status=(\w+) \((.*)\)`)
)

// parseLog returns the logged messages by queue ID.
func (in *probeInstance) parseLog(lines []string) map[string]loggedMessage {
	messages := map[string]loggedMessage{}
	for _, line := range lines {
		if r := senderRecord.FindStringSubmatch(line); r != nil {
			m := messages[r[1]]
			m.sender = r[2]
			messages[r[1]] = m
		} else if r := deliveryRecord.FindStringSubmatch(line); r != nil {
			// The groups are: 1 syslog name, 2 queue ID, 3 recipient, 4 status, 5 reason.
			m := messages[r[2]]
			m.hasCustomTransport = m.hasCustomTransport || !in.isPlainSMTP(r[1])
			if id, ok := strings.CutPrefix(r[5], "forwarded as "); ok {
				m.forwarded = append(m.forwarded, id)
			} else {
				m.routes = append(m.routes, migrate.ProbeRoute{Address: r[3], Hop: in.hop(r[1], r[3], r[4], r[5])})
			}
			messages[r[2]] = m
		}
	}
	return messages
}

// collectResult returns the answer for an accepted message, including the routes of its forwarded copies.
func (in *probeInstance) collectResult(messages map[string]loggedMessage, id string) migrate.ProbeResult {
	m, queued := messages[id]
	if !queued {
		if _, err := os.Stat(in.queuePath("hold/" + id)); err == nil {
			return migrate.ProbeResult{Routes: []migrate.ProbeRoute{{Hop: migrate.HopHeld}}}
		}
		return migrate.ProbeResult{Routes: []migrate.ProbeRoute{{Hop: migrate.HopDiscarded}}}
	}
	a := migrate.ProbeResult{Sender: m.sender, Routes: m.routes}
	if !m.hasCustomTransport {
		a.Outbound = &migrate.OutboundMessage{}
	}
	for _, copied := range slices.Compact(m.forwarded) {
		a.Routes = append(a.Routes, in.collectResult(messages, copied).Routes...)
	}
	return a
}

// hop returns the migrate.ProbeRoute.Hop for a delivery record. If discard(8) stands in for the transport, the reason
// is the next hop.
func (in *probeInstance) hop(transport, recipient, status, reason string) string {
	command := ""
	if i := slices.IndexFunc(in.Services, func(s instanceService) bool { return s.Command != "smtpd" && s.Name == transport }); i >= 0 {
		command = in.Services[i].Command
	}
	user := recipient[:max(strings.IndexAny(recipient, "+@"), 0)]
	switch {
	case strings.HasSuffix(reason, "file is restricted") && slices.Contains(in.DevNullAliases, strings.ToLower(user)):
		return migrate.HopDiscarded
	case strings.HasSuffix(reason, " is restricted"): // an alias delivers to a command or file
		return migrate.HopLocal
	case status == "deferred" || transport == "retry":
		return migrate.HopDeferred
	case status == "bounced" || command == "error":
		return migrate.HopBounced
	case command == "discard":
		return migrate.HopDiscarded
	case (command != "smtp" && command != "lmtp") || strings.HasPrefix(reason, "unix:"):
		return migrate.HopLocal
	}
	firstHop, _, _ := strings.Cut(strings.ReplaceAll(strings.TrimPrefix(strings.TrimSpace(reason), "inet:"), ",", " "), " ")
	host, port, err := net.SplitHostPort(firstHop)
	if err != nil {
		host = strings.Trim(firstHop, "[]")
		port = map[string]string{"smtp": "25", "lmtp": "24"}[command]
	}
	if number, err := netutil.LookupServicePort(port); err == nil {
		port = fmt.Sprint(number)
	}
	host = strings.TrimPrefix(strings.ToLower(host), "ipv6:")
	if _, err := netip.ParseAddr(host); err == nil || command == "lmtp" || strings.HasPrefix(firstHop, "[") {
		return migrate.HostHop(host, port)
	}
	return migrate.MXHop(host, port)
}
