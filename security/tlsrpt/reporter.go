package tlsrpt

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/http"
	"sync"
	"time"

	"quorumta/internal/timeutil"
	"quorumta/internal/tlsutil"
)

const (
	// sendWindow is the period after midnight over which reports are spread, to avoid load peaks at recipients
	// (RFC 8460, section 4.1).
	sendWindow = 4 * time.Hour
	// retryPeriod is how long a report is retried. The delay starts at firstRetryDelay and doubles (RFC 8460,
	// section 5.5).
	retryPeriod     = 24 * time.Hour
	firstRetryDelay = 10 * time.Minute
	// postTimeout limits one HTTPS request.
	postTimeout = time.Minute
	// publishInterval is how often a node publishes its counts to the ledger.
	publishInterval = 5 * time.Minute
	// finalPublishTimeout limits the last publication at shutdown.
	finalPublishTimeout = 5 * time.Second
)

// Ledger shares counts among nodes, by day and domain. If it fails, each node reports only its own counts.
type Ledger interface {
	// Publish replaces this node's counts for a domain and day.
	Publish(ctx context.Context, day Day, domain string, counts Counts)
	// Collect returns the day's counts for the domains that this node must report. all is set if they cover
	// every node, in which case no other node receives them.
	Collect(ctx context.Context, day Day) (counts map[string]Counts, all bool)
}

// Options configures a Reporter.
type Options struct {
	// From is the sender of report mail, and Contact is the contact address in reports.
	From, Contact string
	// Submitter is our domain. Node distinguishes the reports of different nodes.
	Submitter, Node string
	// TXT returns the TXT records of a name. It returns an error only for a temporary failure.
	TXT func(ctx context.Context, name string) ([]string, error)
	// Submit queues a message for delivery.
	Submit func(ctx context.Context, from, to string, content []byte) error
	// Dial connects to HTTPS hosts. If nil, the default dialer is used.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// Client posts reports; nil means one that uses Dial.
	Client *http.Client
	// Ledger is nil if counts are not shared with other nodes.
	Ledger Ledger
	// Now is the clock; nil means time.Now.
	Now func() time.Time
	// Log records sent and abandoned reports; nil means slog.Default.
	Log *slog.Logger
}

// withDefaults returns o with defaults for its unset fields.
func (o Options) withDefaults() Options {
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.Log == nil {
		o.Log = slog.Default()
	}
	if o.Client == nil {
		o.Client = &http.Client{
			Timeout:   postTimeout,
			Transport: tlsutil.WithSystemRoots(&http.Transport{DialContext: o.Dial, DisableKeepAlives: true}),
			CheckRedirect: func(*http.Request, []*http.Request) error {
				return http.ErrUseLastResponse
			},
		}
	}
	return o
}

// Reporter counts sessions and sends TLS reports. It is safe for concurrent use.
type Reporter struct {
	tally *Tally
	// pending holds the unsent reports. Only Run accesses it.
	pending []*pendingReport

	mu      sync.Mutex // guards the fields below
	o       Options
	enabled bool
}

// pendingReport is an unsent report and its retry schedule.
type pendingReport struct {
	Report
	next, until time.Time
	wait        time.Duration
}

// NewReporter returns a Reporter that is disabled until Set is called.
func NewReporter() *Reporter { return &Reporter{tally: NewTally()} }

// Set replaces the options. An empty From disables counting and reporting.
func (r *Reporter) Set(o Options) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.o = o.withDefaults()
	r.enabled = o.From != ""
}

// options returns the current options and whether reporting is enabled.
func (r *Reporter) options() (Options, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.o, r.enabled
}

// Count adds a session to the current day's counts, if reporting is enabled.
func (r *Reporter) Count(s Session) {
	o, on := r.options()
	if on && s.Domain != "" {
		r.tally.Count(o.Now(), s)
	}
}

// Run publishes counts and sends the reports for each completed day, until ctx ends.
func (r *Reporter) Run(ctx context.Context) error {
	day := Day(0) // the next day to report
	var at time.Time
	timer := time.NewTimer(publishInterval)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			last, cancel := context.WithTimeout(context.WithoutCancel(ctx), finalPublishTimeout)
			defer cancel()
			r.publish(last)
			return nil
		case <-timer.C:
		}
		timer.Reset(publishInterval)
		o, on := r.options()
		if !on {
			continue
		}
		now := o.Now()
		if day == 0 { // yesterday's counts may still be in the ledger
			day = DayOf(now) - 1
			at = reportTime(day)
		}
		r.publish(ctx)
		for !now.Before(at) {
			r.queueReports(ctx, o, day)
			day++
			at = reportTime(day)
		}
		r.sendDue(ctx, o)
	}
}

// reportTime returns a random time within sendWindow at which to report day.
func reportTime(day Day) time.Time {
	return (day + 1).Start().Add(2*publishInterval + rand.N(sendWindow-2*publishInterval))
}

// publish writes changed counts to the ledger, skipping domains that request no reports.
func (r *Reporter) publish(ctx context.Context) {
	o, on := r.options()
	if !on || o.Ledger == nil {
		return
	}
	for day, domains := range r.tally.Changed() {
		for domain, counts := range domains {
			if _, err := o.lookupRecord(ctx, domain); !errors.Is(err, ErrNoRecord) && ctx.Err() == nil {
				o.Ledger.Publish(ctx, day, domain, counts)
			}
		}
	}
}

// queueReports builds the reports for a completed day and adds them to pending.
func (r *Reporter) queueReports(ctx context.Context, o Options, day Day) {
	domains := r.tally.Take(day)
	by := o.Node
	if o.Ledger != nil {
		var all bool
		domains, all = o.Ledger.Collect(ctx, day)
		if all {
			by = "cluster"
		}
	}
	for domain, counts := range domains {
		r.pending = append(r.pending, &pendingReport{
			Organization: o.Submitter, Contact: o.Contact, Policies: counts,
			Range:  DateRange{Start: day.Start(), End: day.End()},
			ID:     fmt.Sprintf("%s.%s.%s@%s", day.Start().Format("20060102"), domain, by, o.Submitter),
			Domain: domain, Submitter: o.Submitter,
			until: o.Now().Add(retryPeriod), wait: firstRetryDelay,
		})
	}
}

// sendDue sends the pending reports that are due, and reschedules or drops those that fail.
func (r *Reporter) sendDue(ctx context.Context, o Options) {
	rest := r.pending[:0]
	for _, p := range r.pending {
		if ctx.Err() != nil || o.Now().Before(p.next) {
			rest = append(rest, p)
			continue
		}
		err := o.send(ctx, &p.Report)
		if errors.Is(err, ErrNoRecord) {
			continue
		}
		switch {
		case err == nil:
			o.Log.Info("TLS report sent", "domain", p.Domain, "report", p.ID)
		case o.Now().After(p.until):
			o.Log.Warn("failed to send a TLS report; giving up", "domain", p.Domain, "error", err)
		default:
			p.next = o.Now().Add(p.wait)
			p.wait = timeutil.Backoff{Min: firstRetryDelay, Max: timeutil.NoLimit}.Next(p.wait)
			rest = append(rest, p)
		}
	}
	clear(r.pending[len(rest):])
	r.pending = rest
}

// send delivers a report to all of the domain's destinations. It succeeds if any of them accepts it (RFC 8460,
// section 3).
func (o Options) send(ctx context.Context, r *Report) error {
	record, err := o.lookupRecord(ctx, r.Domain)
	if err != nil {
		return err
	}
	var errs []error
	done := false
	for _, to := range record.Mail {
		text, err := r.Message(o.From, to, o.Now())
		if err == nil {
			err = o.Submit(ctx, o.From, to, text)
		}
		done = done || err == nil
		errs = append(errs, err)
	}
	for _, url := range record.HTTPS {
		err := o.post(ctx, url, r)
		done = done || err == nil
		errs = append(errs, err)
	}
	if done {
		return nil
	}
	return errors.Join(errs...)
}

// lookupRecord fetches and parses the domain's TLSRPT record.
func (o Options) lookupRecord(ctx context.Context, domain string) (Record, error) {
	texts, err := o.TXT(ctx, "_smtp._tls."+domain)
	if err != nil {
		return Record{}, err
	}
	return ParseRecord(texts)
}

// post uploads a report over HTTPS (RFC 8460, section 5.4).
func (o Options) post(ctx context.Context, url string, r *Report) error {
	body, err := r.Compressed()
	if err != nil {
		return err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, url, bytes.NewReader(body))
	if err != nil {
		return fmt.Errorf("cannot post a TLS report: %w", err)
	}
	req.Header.Set("Content-Type", "application/tlsrpt+gzip")
	resp, err := o.Client.Do(req)
	if err != nil {
		return fmt.Errorf("cannot post a TLS report: %w", err)
	}
	defer func() { _ = resp.Body.Close() }()
	_, _ = io.Copy(io.Discard, io.LimitReader(resp.Body, 4096))
	if resp.StatusCode/100 != 2 {
		return fmt.Errorf("cannot post a TLS report: %s returned HTTP %d", url, resp.StatusCode)
	}
	return nil
}
