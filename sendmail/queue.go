package sendmail

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"time"

	"quorumta/internal/timeutil"
	"quorumta/mail"
	"quorumta/sendmail/submit"
)

// queuedMessage is a message in a node's QueueList response.
type queuedMessage struct {
	ID         string            `json:"id"`
	At         time.Time         `json:"at"`
	State      string            `json:"state"`
	From       string            `json:"from"`
	Size       int64             `json:"size"`
	Recipients []queuedRecipient `json:"recipients"`
}

type queuedRecipient struct {
	Address string `json:"address"`
	State   string `json:"state"`
	Error   string `json:"error"`
	Reply   string `json:"reply"`
}

// pendingRecipients returns the recipients that are still queued and, for each, its last failure.
func (m *queuedMessage) pendingRecipients() (to, reason []string) {
	for _, r := range m.Recipients {
		if r.State == "pending" || r.State == "in_flight" || r.State == "held" {
			to = append(to, r.Address)
			reason = append(reason, cmp.Or(r.Reply, r.Error))
		}
	}
	return to, reason
}

// callAPI calls an admin API method over a Unix socket. It sends request and decodes the reply into response,
// both as JSON.
func callAPI(ctx context.Context, socket, method string, request, response any) error {
	text, err := json.Marshal(request)
	if err != nil {
		return err
	}
	client := http.Client{
		Transport: &http.Transport{DisableKeepAlives: true, DisableCompression: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return (&net.Dialer{Timeout: dialTimeout}).DialContext(ctx, "unix", socket)
		}},
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://node/v1/"+method, bytes.NewReader(text))
	if err != nil {
		return err
	}
	r.Header.Set("Content-Type", "application/json")
	httpResponse, err := client.Do(r)
	if err != nil {
		return err
	}
	defer httpResponse.Body.Close()
	if httpResponse.StatusCode != http.StatusOK {
		var decoded struct {
			Message string `json:"message"`
		}
		_ = json.NewDecoder(httpResponse.Body).Decode(&decoded) // fall back to the HTTP status
		return errors.New(mail.Printable(cmp.Or(decoded.Message, httpResponse.Status)))
	}
	return json.NewDecoder(httpResponse.Body).Decode(response)
}

// errStaleQueue means that a part of the listing came from a replica that may be out of date.
var errStaleQueue = errors.New("the listing may be incomplete and the size of the queue is unknown, because the cluster has no quorum or is electing a leader; try again later")

// failoverWait is how long a listing waits for shards to elect a new leader.
const failoverWait = 3 * time.Second

// forEachQueued calls f for each message in the cluster's queue. It then returns errStaleQueue if a shard had no leader.
func (p *program) forEachQueued(ctx context.Context, f func(*queuedMessage)) error {
	q := struct {
		Cursor string `json:"cursor,omitempty"`
		Limit  int    `json:"limit"`
	}{Limit: 1000}
	var staleErr error
	for retryUntil := time.Now().Add(failoverWait); ; {
		var page struct {
			Messages []queuedMessage `json:"messages"`
			Cursor   string          `json:"cursor"`
			Stale    []uint16        `json:"stale"`
		}
		if err := callAPI(ctx, p.conf.QueueSocket, "QueueList", q, &page); err != nil {
			return err
		}
		if len(page.Stale) > 0 {
			if time.Now().Before(retryUntil) && timeutil.Sleep(ctx, failoverWait/10) {
				continue
			}
			staleErr = errStaleQueue
		}
		for i := range page.Messages {
			f(&page.Messages[i])
		}
		q.Cursor = page.Cursor
		if q.Cursor == "" {
			return staleErr
		}
	}
}

// listQueue prints the cluster's queue and the local spool, as far as the user may read them. It uses the
// format of Postfix's mailq, or Exim's when invoked as exim.
func (p *program) listQueue(ctx context.Context, c *CommandLine) error {
	var b bytes.Buffer
	write := (*queuedMessage).writePostfixEntry
	if c.isExim() {
		write = (*queuedMessage).writeEximEntry
	}
	count := 0
	size := int64(0)
	show := func(w *queuedMessage) {
		if to, reason := w.pendingRecipients(); len(to) > 0 {
			count++
			size += w.Size
			write(w, &b, to, reason)
		}
	}
	queryErr := p.forEachQueued(ctx, show)
	isStale := errors.Is(queryErr, errStaleQueue)
	if err := p.forEachSpooled(show); queryErr != nil && (isStale || err != nil || p.conf.expectsLocalNode()) {
		// -bpc prints only the number of messages.
		if c.Detail != "c" { // print no total, which monitoring would take for the size of the queue
			_, _ = b.WriteTo(p.stdout)
		}
		if isStale {
			return &exitError{Status: exitTempFail, Err: queryErr}
		}
		return &exitError{
			Status: exitUnavailable,
			Err:    fmt.Errorf("cannot reach a node at %s; check that it is running and that admin.queue is set in its configuration: %w", p.conf.QueueSocket, queryErr),
		}
	}
	if queryErr != nil {
		fmt.Fprintln(p.stderr, "cannot reach a node; showing only the mail spooled on this host")
	}
	var err error
	switch {
	case c.Detail == "c":
		_, err = fmt.Fprintln(p.stdout, count)
	case c.isExim():
		_, err = b.WriteTo(p.stdout)
	case count == 0:
		_, err = fmt.Fprintln(p.stdout, "Mail queue is empty")
	default:
		_, err = fmt.Fprintf(p.stdout, "-Queue ID-  --Size-- ----Arrival Time---- -Sender/Recipient-------\n%s-- %d Kbytes in %d Request%s.\n",
			b.Bytes(), (size+1023)/1024, count, map[bool]string{true: "s"}[count > 1])
	}
	return err
}

// forEachSpooled calls f for each message in this host's spool directory.
func (p *program) forEachSpooled(f func(*queuedMessage)) error {
	dir := submit.DropDir(p.conf.DropDir)
	names, err := dir.Names()
	if err != nil {
		return err
	}
	for _, name := range names {
		m, err := dir.Open(name, ReadCall)
		if err != nil {
			continue // already forwarded, or not a message
		}
		w := queuedMessage{ID: name, At: m.At, From: m.From, Size: m.Content.Size()}
		_ = m.Close()
		for _, to := range m.To {
			w.Recipients = append(w.Recipients, queuedRecipient{Address: to, State: "pending", Error: "spooled on this host until a node is available"})
		}
		f(&w)
	}
	return nil
}

// writePostfixEntry writes a queue listing entry in the format of Postfix's mailq. The ID is in hex, because
// programs that parse the listing expect that.
func (m *queuedMessage) writePostfixEntry(b *bytes.Buffer, to, reason []string) {
	marker := map[string]string{"held": "!", "in_flight": "*"}[m.State]
	fmt.Fprintf(b, "%-11s %8d %s  %s\n", cmp.Or(mail.MessageID(m.ID).Hex(), fmt.Sprintf("%X", m.ID[:min(6, len(m.ID))]))+marker,
		m.Size, m.At.Local().Format("Mon Jan _2 15:04:05"), cmp.Or(mail.Printable(m.From), "MAILER-DAEMON"))
	last := ""
	for i := range to {
		if reason[i] != last && reason[i] != "" {
			last = reason[i]
			fmt.Fprintf(b, "(%s)\n", mail.Printable(last))
		}
		fmt.Fprintf(b, "%41s%s\n", "", mail.Printable(to[i]))
	}
	b.WriteByte('\n')
}

// flush asks the node to retry queued mail now: all of it, or only that for a recipient domain (-R) or sender
// (-S).
func (p *program) flush(ctx context.Context, c *CommandLine) error {
	q := struct {
		Act    string `json:"act"`
		By     string `json:"by"`
		All    bool   `json:"all,omitempty"`
		Sender string `json:"sender,omitempty"`
		Domain string `json:"domain,omitempty"`
	}{Act: "retry", By: currentAccount().Name, All: true}
	options := strings.TrimLeft(c.Detail, "qifl")  // ignore Exim's queue run modifiers
	if len(options) == 1 && len(c.Arguments) > 0 { // exim -R example.com
		options += c.Arguments[0]
	}
	if len(options) > 1 {
		q.All = false
		switch options[0] {
		case 'R':
			q.Domain = options[max(1, strings.LastIndexByte(options, '@')+1):]
		case 'S':
			q.Sender = options[1:]
		default:
			return exitErrorf(exitUsage, "option -q%s is not supported; nodes retry automatically according to the \"retry\" section of their configuration", c.Detail)
		}
	}
	return callAPI(ctx, p.conf.AdminSocket, "QueueAct", q, &struct{}{})
}
