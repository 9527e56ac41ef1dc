package delivery

import (
	"context"
	"strings"

	"quorumta/delivery/window"
	"quorumta/mail"
	"quorumta/queue"
)

// handleOperatorRetries clears, on all nodes, the backoff of the hosts that operator-retried messages are
// waiting for. It runs until ctx is canceled.
func (d *Deliverer) handleOperatorRetries(ctx context.Context, q *queue.Leader) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-q.Retrying():
		}
		hosts := map[string]bool{}
		for _, id := range q.Retried() {
			d.collectHosts(hosts, q, id)
		}
		d.Retry(hosts)
	}
}

// collectHosts adds the names of the hosts that a message is waiting for to hosts.
func (d *Deliverer) collectHosts(hosts map[string]bool, q *queue.Leader, id mail.MessageID) {
	jobs, _ := d.window.Locate(window.Key{Office: window.Leadership{Shard: q.Shard(), Term: q.Term()}, ID: id})
	for _, j := range jobs {
		_, names := j.Lane.Site.Names()
		for _, name := range names {
			hosts[strings.ToLower(name)] = true
		}
	}
	m, ok := q.Message(id)
	if !ok {
		return
	}
	for i := range m.Recipients {
		if r := &m.Recipients[i]; r.Phase.IsQueued() && r.Host != "" {
			hosts[strings.ToLower(r.Host)] = true
		}
	}
}

// Retry makes all nodes try the given hosts immediately, even if they are known to be failing. The keys are
// lowercase host names or destination keys.
func (d *Deliverer) Retry(hosts map[string]bool) {
	if len(hosts) > 0 {
		d.failures.Retry(hosts)
		d.retryLocally(hosts)
	}
}

// retryLocally clears this node's backoff for the hosts and probes them now.
func (d *Deliverer) retryLocally(hosts map[string]bool) {
	d.sites.Resume(hosts)
	d.causes.Resume(d.matchSites(hosts))
	d.failures.waiting.CheckNow(hosts, d.o.Now())
}
