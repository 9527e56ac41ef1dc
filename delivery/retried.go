package delivery

import (
	"context"
	"strings"

	"quorumta/delivery/window"
	"quorumta/mail"
	"quorumta/queue"
)

// retryAtOnce has the hosts tried, at all nodes, that messages wait for which an operator wants tried
// again, until ctx ends.
func (d *Deliverer) retryAtOnce(ctx context.Context, q *queue.Office) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-q.Retrying():
		}
		hosts := map[string]bool{}
		for _, id := range q.Retried() {
			d.addHosts(hosts, q, id)
		}
		d.Retry(hosts)
	}
}

// addHosts adds the names of the hosts that a message waits for.
func (d *Deliverer) addHosts(hosts map[string]bool, q *queue.Office, id mail.MessageID) {
	jobs, _ := d.window.Where(window.Key{Office: window.Office{Shard: q.Shard(), Term: q.Term()}, ID: id})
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
		if r := &m.Recipients[i]; r.Phase.Open() && r.Host != "" {
			hosts[strings.ToLower(r.Host)] = true
		}
	}
}

// Retry has hosts tried at once, here and at all nodes, though they are known to fail: by their names
// or the keys of their sites, in lower case.
func (d *Deliverer) Retry(hosts map[string]bool) {
	if len(hosts) > 0 {
		d.failures.Retry(hosts)
		d.retryHere(hosts)
	}
}

func (d *Deliverer) retryHere(hosts map[string]bool) {
	d.sites.Resume(hosts)
	d.failures.waiting.CheckNow(hosts, d.o.Now())
}
