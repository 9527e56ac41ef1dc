package alert

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"quorumta/admin/api"
	"quorumta/admin/sitestate"
	"quorumta/telemetry/mailflow"
)

// ReportRequest asks a node for its Report.
type ReportRequest struct {
	// Sites lists the keys of the destinations at which some node has failed.
	Sites []string `json:"sites,omitempty"`
	// Cursor and FlowCursor are those of the node's previous report. The latter is omitted for a witness, which has no flow.
	Cursor     int64  `json:"cursor,omitempty"`
	FlowCursor *int64 `json:"flow_cursor,omitempty"`
}

// Report is what one node contributes to the list of problems.
type Report struct {
	// Observed holds the node's own problems, and those of the cluster that it currently observes.
	Observed []api.Alert `json:"observed,omitempty"`
	// Open holds all alerts of the cluster, for a node that has just started. It is valid if Ready is set.
	Open  []api.Alert `json:"open,omitempty"`
	Ready bool        `json:"ready,omitempty"`
	// Sites holds the requested destinations, the configured ones, and those at which the node has failed.
	Sites  []api.Site  `json:"sites,omitempty"`
	Queued QueueCounts `json:"queued"`
	// Activity holds the records that have changed since the request's cursor.
	Activity map[string]activityRecord `json:"activity,omitempty"`
	Cursor   int64                     `json:"cursor,omitempty"`
	// Flow holds the results of mail since the request's FlowCursor.
	Flow       []mailflow.Update `json:"flow,omitempty"`
	FlowCursor int64             `json:"flow_cursor,omitempty"`
	// FloatingAddresses is nil if the node does not report them.
	FloatingAddresses []api.NodeAddress `json:"floating_addresses,omitzero"`
}

// QueueCounts counts the messages that are waiting for delivery or for an operator.
type QueueCounts struct {
	Due         uint64 `json:"due,omitempty"`
	Deferred    uint64 `json:"deferred,omitempty"`
	DeadLetters uint64 `json:"dead_letters,omitempty"`
}

// Report answers another node's request.
func (w *Watcher) Report(q ReportRequest) Report {
	w.mu.Lock()
	report := w.report
	w.mu.Unlock()
	report.Sites = selectSites(w.o.Sites(q.Sites, maxReportedSites), q.Sites)
	report.Activity, report.Cursor = w.o.Activity.changesSince(q.Cursor)
	if q.FlowCursor != nil {
		report.Flow, report.FlowCursor = w.o.Flow.Changes(*q.FlowCursor)
	}
	if w.o.Floating != nil {
		report.FloatingAddresses = w.o.Floating.Status()
	}
	return report
}

// cursors holds the positions that a peer has last reported.
type cursors struct{ activity, flow int64 }

// observations is the result of a fetch.
type observations struct {
	// reports holds those of the peers that have responded.
	reports map[string]Report
	// complete means that every live peer has sent its activity.
	complete bool
	// sites combines the destinations of all nodes, and localSites holds this node's.
	sites, localSites []api.Site
	// failingSiteKeys lists the keys for the next ReportRequest.
	failingSiteKeys []string
	queued          QueueCounts
	// backlog is nil if it is unknown. It is not read again before nextBacklog.
	backlog     *api.Backlog
	nextBacklog time.Time
	// backlogAt is when it was read, and backlogDeferred the number of deferred messages at that time.
	backlogAt       time.Time
	backlogDeferred uint64
	// members holds every member's report about the floating addresses, and addresses their summary. probes has an
	// entry for each address that this node is probing.
	members   []api.Node
	addresses []api.FloatingAddress
	probes    map[string]probeResult
}

// fetch collects the reports of the live peers, and updates w.observations. It also merges the peers' activity and mail
// flow into this node's, and refreshes the floating addresses and the backlog.
func (w *Watcher) fetch(ctx context.Context) {
	observed := &w.observations
	requestedSites := observed.failingSiteKeys
	observed.reports, observed.complete = w.fetchReports(ctx, requestedSites)
	observed.localSites = selectSites(w.o.Sites(requestedSites, maxReportedSites), requestedSites)
	observed.queued = w.queued
	byNode := map[string]*api.Sites{w.o.Node: {Sites: observed.localSites}}
	for node, report := range observed.reports {
		byNode[node] = &api.Sites{Sites: report.Sites}
		observed.queued.Due += report.Queued.Due
		observed.queued.Deferred += report.Queued.Deferred
		observed.queued.DeadLetters += report.Queued.DeadLetters
		w.o.Activity.merge(report.Activity)
		w.o.Flow.Merge(report.Flow)
		w.cursors[node] = cursors{report.Cursor, report.FlowCursor}
	}
	peers := w.o.Cluster().Peers
	maps.DeleteFunc(w.cursors, func(node string, _ cursors) bool {
		_, member := peers[node]
		return !member
	})
	w.deadLetterCount.Store(observed.queued.DeadLetters)
	w.o.Activity.prune(w.o.Expected())
	observed.failingSiteKeys = failingSiteKeys(byNode, w.list)
	// A node that was not asked about a third party may have delivered there.
	observed.sites = slices.DeleteFunc(sitestate.Merge(byNode), func(x api.Site) bool {
		return len(observed.reports) > 0 && !isConfigured(&x) && !slices.Contains(requestedSites, x.Key)
	})
	w.fetchAddresses(ctx)
	w.fetchBacklog(ctx)
}

// fetchReports returns the reports of the live peers that respond, and whether all of them did.
func (w *Watcher) fetchReports(ctx context.Context, sites []string) (reports map[string]Report, complete bool) {
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	reports = map[string]Report{}
	complete = true
	var mu sync.Mutex // guards the results
	var calls sync.WaitGroup
	for node, alive := range w.o.Cluster().Peers {
		if !alive {
			continue
		}
		calls.Go(func() {
			last := w.cursors[node]
			report, err := w.o.Fetch(ctx, node, ReportRequest{Sites: sites, Cursor: last.activity, FlowCursor: &last.flow})
			mu.Lock()
			defer mu.Unlock()
			complete = complete && err == nil
			if err == nil {
				reports[node] = report
			}
		})
	}
	calls.Wait()
	return reports, complete
}
