package activequeue

import "quorumta/delivery/site"

// Locate returns a message's jobs and reports whether it is being routed. Callers may read only the jobs'
// Recipients, Queue, Upstreams, Ticket and Session.
func (w *Queue) Locate(k Key) (jobs []*Job, routing bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	e := w.entries[k]
	if e == nil {
		return nil, false
	}
	return append(jobs, e.jobs...), e.routing
}

// SitesOf returns the current destination of each job.
func (w *Queue) SitesOf(jobs []*Job) []*site.Site {
	w.mu.Lock()
	defer w.mu.Unlock()
	sites := make([]*site.Site, len(jobs))
	for i, j := range jobs {
		sites[i] = j.Queue.Site
	}
	return sites
}
