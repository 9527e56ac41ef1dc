package admin

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"connectrpc.com/connect"

	"quorumta/admin/api"
	"quorumta/admin/stats"
	"quorumta/cluster/health"
	"quorumta/internal/goroutine"
	"quorumta/mail"
)

// Applications gives the server access to what other packages know about applications. All fields are required.
type Applications struct {
	// Configured returns the applications that have an entry or a team in the configuration. The value is true for
	// those with an entry.
	Configured func() map[string]bool
	// Keys returns the number of API keys by application. complete is false if a node has not responded.
	Keys func(ctx context.Context) (counts map[string]int, complete bool)
	// Describe returns an application's suppressions, and its webhooks unless they cannot be decrypted.
	Describe func(name string) api.Application
	// Quotas returns the limits of an application's entry, with their use.
	Quotas func(ctx context.Context, name string) []api.Quota
}

// SetApplications enables the procedure for applications. Call it before Serve.
func (s *Server) SetApplications(a Applications) { s.ui.applications = a }

const (
	// applicationTimeout limits the queries for the figures of applications. A figure that takes longer is unknown.
	applicationTimeout = 5 * time.Second
	// maxShownFailures is the number of failed messages in an application's details.
	maxShownFailures = 10
)

// applicationFacts holds what has been read for all applications of a response.
type applicationFacts struct {
	configured   map[string]bool
	keys         map[string]int
	keysComplete bool
	// volumes is nil if the statistics could not be read.
	volumes     *stats.Totals
	recorded    recordedMail
	suspensions map[string][]api.SiteSuspension
	// entriesLoaded is false while suspensions, suppressions and webhooks may be missing.
	entriesLoaded bool
	membersDown   int
}

// listApplications returns one application with its details, or all that the caller may see. It does not name nodes
// or quote errors, because it also serves limited callers.
func (s *Server) listApplications(ctx context.Context, q *api.ApplicationsRequest) (*api.ApplicationList, error) {
	if s.ui.applications.Configured == nil {
		return nil, failedPreconditionf("this node does not report on applications; query another node")
	}
	var name string
	if q.Name != "" {
		application, err := mail.ParseApplication(q.Name)
		if err != nil {
			return nil, invalidArgumentf("%v", err)
		}
		name = application.String()
		if !s.callerScope(ctx).Has(name) { // the same whether or not it exists
			return nil, permissionDeniedf("%s is not one of your applications; quorumta app list shows them", name)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, applicationTimeout)
	defer cancel()
	var details *api.ApplicationDetails
	var queries goroutine.Group
	if name != "" {
		queries.Go(func() { details = s.applicationDetails(ctx, name) })
	}
	facts := s.readApplicationFacts(ctx, name)
	queries.Wait()

	names := []string{name}
	if name == "" {
		names = s.visibleApplications(ctx, facts)
	}
	out := &api.ApplicationList{Applications: []api.ApplicationStatus{}}
	for _, name := range names {
		out.Applications = append(out.Applications, s.applicationStatus(name, facts, details))
	}
	out.Unknown = describeUnknown(out.Applications)
	if name != "" && len(out.Unknown) == 0 && !slices.Contains(s.visibleApplications(ctx, facts), name) && isUnused(&out.Applications[0]) {
		return nil, connect.NewError(connect.CodeNotFound, fmt.Errorf("the application %s has no entry, API key or recent mail; quorumta app list shows the applications", name))
	}
	return out, nil
}

// readApplicationFacts reads the sources that cover all applications. name is the only one that is asked about, or "".
func (s *Server) readApplicationFacts(ctx context.Context, name string) *applicationFacts {
	facts := &applicationFacts{configured: s.ui.applications.Configured(), suspensions: map[string][]api.SiteSuspension{}, entriesLoaded: s.queue.EntriesLoaded()}
	var queries goroutine.Group
	queries.Go(func() { facts.keys, facts.keysComplete = s.ui.applications.Keys(ctx) })
	if span, err := s.parseChartSpan("day"); err == nil {
		facts.recorded = s.readRecordedMail(ctx, name, span) // first, so that the statistics include all of this mail
		if totals, err := s.records.Stats.Totals(ctx, stats.Owner, span); err == nil {
			facts.volumes = &totals
			if !totals.Since.Equal(facts.recorded.since) { // an hour has begun between the two queries
				facts.recorded = recordedMail{}
			}
		}
	}
	queries.Wait()
	facts.membersDown = s.countDownMembers()
	for _, suspension := range s.suspensions(func(subject, _ string) bool { return subject == "application" }) {
		facts.suspensions[suspension.Name] = append(facts.suspensions[suspension.Name], suspension)
	}
	return facts
}

// visibleApplications returns the sorted names of a limited caller's applications. For other callers, it returns those
// that are configured, suspended, have an API key, or have recently sent mail under a name that a rule has assigned.
func (s *Server) visibleApplications(ctx context.Context, facts *applicationFacts) []string {
	if scope := s.callerScope(ctx); scope != nil {
		return scope.Apps
	}
	names := slices.Collect(maps.Keys(facts.configured))
	names = slices.AppendSeq(names, maps.Keys(facts.keys))
	names = slices.AppendSeq(names, maps.Keys(facts.suspensions))
	if facts.volumes != nil {
		for _, name := range slices.AppendSeq(slices.Collect(maps.Keys(facts.volumes.Current)), maps.Keys(facts.recorded.counts)) {
			if mail.ValidApplicationName(name) {
				names = append(names, name)
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// applicationStatus returns the state of an application. details may be nil.
func (s *Server) applicationStatus(name string, facts *applicationFacts, details *api.ApplicationDetails) api.ApplicationStatus {
	a := api.ApplicationStatus{Name: name, Declared: facts.configured[name], Suspensions: facts.suspensions[name], ApplicationDetails: details}
	if facts.volumes != nil {
		a.Volume = new(toAPICounts(facts.volumes.Current[stats.NameOf(stats.Owner, name).Text]))
		wasTooLow := raiseCounts(a.Volume, facts.recorded.counts[name])
		a.Partial = facts.volumes.Partial || facts.membersDown > 0 || wasTooLow || !facts.recorded.isComplete
	}
	if keys := facts.keys[name]; keys > 0 || facts.keysComplete {
		a.Keys = &keys
	}
	if !facts.entriesLoaded {
		return a
	}
	stored := s.ui.applications.Describe(name)
	a.Suspensions = append([]api.SiteSuspension{}, a.Suspensions...)
	a.Suppressed = &stored.Suppressed
	a.Webhooks = stored.Webhooks
	if details != nil {
		details.SuppressedRecipients = stored.Suppressions
	}
	return a
}

// applicationDetails reads an application's queue, failures and quotas.
func (s *Server) applicationDetails(ctx context.Context, name string) *api.ApplicationDetails {
	details := &api.ApplicationDetails{}
	ctx = withScope(ctx, []string{name}) // every caller gets the figures that the team sees
	var queries goroutine.Group
	queries.Go(func() {
		if totals, err := s.countOwn(ctx, &api.CountRequest{}); err == nil && len(totals.Stale) == 0 {
			details.Queue = totals
		}
	})
	queries.Go(func() {
		found, err := s.searchMessages(ctx, &api.SearchRequest{Query: "is:failed since:1d", Limit: maxShownFailures})
		if err == nil && len(found.Missing) == 0 && (len(found.Messages) > 0 || found.Cursor == "") {
			details.Failures = found.Messages
		}
	})
	details.Quotas = s.ui.applications.Quotas(ctx, name)
	if s.countDownMembers() > 1 { // a counter has two copies
		for i := range details.Quotas {
			details.Quotas[i].Used = nil
		}
	}
	queries.Wait()
	return details
}

// countDownMembers returns the number of members that are unresponsive.
func (s *Server) countDownMembers() int {
	return len(slices.DeleteFunc(slices.Clone(s.node.Nodes()), func(n health.NodeStatus) bool { return n.Alive }))
}

// isUnused reports whether an application, all of whose figures and details are known, has no trace of use.
func isUnused(a *api.ApplicationStatus) bool {
	return *a.Volume == api.Counts{} && a.Queue.Total == 0 && *a.Suppressed+len(a.Webhooks) == 0
}

// describeUnknown returns a sentence for each kind of figure that is unknown or incomplete for any of the applications.
func describeUnknown(all []api.ApplicationStatus) (notes []string) {
	for i := range all {
		a := &all[i]
		add := func(applies bool, note string) {
			if applies && !slices.Contains(notes, note) {
				notes = append(notes, note)
			}
		}
		add(a.Volume == nil, "the volume is unknown, because this node cannot read the mail statistics")
		add(a.Partial, "the volume may be too low, because a node is down, nodes crashed before saving their statistics, or there were too many names to count")
		add(a.Keys == nil, "the number of API keys is unknown, because a node has not responded")
		add(a.Suppressed == nil, "suspensions, suppressions and webhooks are unknown, because this node has not loaded them from all shards")
		add(a.Suppressed != nil && a.Webhooks == nil, "the webhooks are unknown, because this node lacks their encryption key")
		if a.ApplicationDetails != nil {
			add(a.Queue == nil, "the queued mail is unknown, because a shard has not responded in time")
			add(a.Failures == nil, "the failed messages are unknown, because a shard has not responded in time")
			add(slices.ContainsFunc(a.Quotas, func(q api.Quota) bool { return q.Used == nil }), "the quota in use is unknown, because the nodes that count it have not responded")
		}
	}
	return notes
}
