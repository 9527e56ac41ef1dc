package admin

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"connectrpc.com/connect/v2"

	"quorumta/admin/api"
	"quorumta/admin/stats"
	"quorumta/cluster/health"
	"quorumta/internal/formatversion"
	"quorumta/internal/goroutine"
	"quorumta/mail"
	"quorumta/queue"
)

// Applications is what other packages know about applications. ApplicationSources implements it.
type Applications interface {
	// Configured returns the applications that have an entry or a team in the configuration. The value is true for
	// those with an entry.
	Configured() map[string]bool
	// Keys returns the number of API keys by application. complete is false if a node has not responded.
	Keys(ctx context.Context) (counts map[string]int, complete bool)
	// Describe returns an application's suppressions, and its webhooks unless they cannot be decrypted.
	Describe(name string) api.Application
	// Quotas returns the limits of an application's entry, with their use.
	Quotas(ctx context.Context, name string) []api.Quota
	// Sandbox returns the sandbox of an application's entry, or nil.
	Sandbox(name string) *api.Sandbox
	// Settings returns the other keys of an application's entry, or nil.
	Settings(name string) *api.ApplicationSettings
	// ExceededLimit returns the rate limit that is stopping some of an application's mail, or nil.
	ExceededLimit(name string) *api.ExceededLimit
	// WebhookAttempts returns the recent requests of all nodes to an application's webhooks.
	WebhookAttempts(ctx context.Context, name string) api.WebhookAttempts
}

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
	quotas      map[string][]api.Quota
	alerts      map[string][]api.Alert
	// entriesLoaded is false while suspensions, suppressions and webhooks may be missing.
	entriesLoaded bool
	// isStale is set if they may be out of date.
	isStale     bool
	membersDown int
}

// applicationReporter reports the state and the figures of each application.
type applicationReporter struct {
	*clusterView
	queue        *queue.Queue
	stats        *stats.Collector
	messages     *messageReader
	destinations *Destinations
	applications Applications
	credentials  *credentialManager
	fillProblems func(*api.Status)
}

// listApplications returns one application with its details, or all that the caller may see. It does not name nodes
// or quote errors, because it also serves limited callers.
func (s *applicationReporter) listApplications(ctx context.Context, q *api.ApplicationsRequest) (*api.ApplicationList, error) {
	var name string
	if q.Name != "" {
		var err error
		name, err = parseOwnApplication(ctx, q.Name)
		if err != nil {
			return nil, err
		}
	}
	s.queue.AwaitSettledEntries(ctx)
	stale, err := s.queue.StaleEntryShards()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, applicationTimeout)
	defer cancel()
	var details *api.ApplicationDetails
	var queries goroutine.Group
	if name != "" {
		queries.Go(func() { details = s.applicationDetails(ctx, name) })
	}
	facts := s.readApplicationFacts(ctx, name)
	facts.isStale = len(stale) > 0
	queries.Wait()

	names := []string{name}
	if name == "" {
		names = s.visibleApplications(ctx, facts)
	}
	out := &api.ApplicationList{Applications: []api.ApplicationStatus{}, Stale: stale}
	for _, name := range names {
		out.Applications = append(out.Applications, s.applicationStatus(name, facts, details))
	}
	out.Unknown = describeUnknown(out.Applications)
	if name != "" && len(out.Unknown)+len(stale) == 0 && !slices.Contains(s.visibleApplications(ctx, facts), name) && isUnused(&out.Applications[0]) {
		return nil, api.NewError(connect.CodeNotFound,
			fmt.Errorf("the application %s has no entry, API key or recent mail; quorumta app list shows the applications", name))
	}
	return out, nil
}

// readApplicationFacts reads the sources that cover all applications. name is the only one that is asked about, or "".
func (s *applicationReporter) readApplicationFacts(ctx context.Context, name string) *applicationFacts {
	facts := &applicationFacts{configured: s.applications.Configured(), suspensions: map[string][]api.SiteSuspension{}, entriesLoaded: s.queue.EntriesLoaded()}
	var queries goroutine.Group
	queries.Go(func() { facts.keys, facts.keysComplete = s.applications.Keys(ctx) })
	queries.Go(func() { facts.quotas = s.readQuotas(ctx, facts.configured, name) })
	if span, err := parseChartSpan("day"); err == nil {
		facts.recorded = s.readRecordedMail(ctx, name, span) // first, so that the statistics include all of this mail
		if totals, err := s.stats.Totals(ctx, stats.Owner, span); err == nil {
			facts.volumes = &totals
			if !totals.Since.Equal(facts.recorded.since) { // an hour has begun between the two queries
				facts.recorded = recordedMail{}
			}
		}
	}
	queries.Wait()
	facts.membersDown = s.countDownMembers()
	facts.alerts = s.alertsByApplication()
	for _, suspension := range s.destinations.suspensions(func(subject, _ string) bool { return subject == "application" }) {
		facts.suspensions[suspension.Name] = append(facts.suspensions[suspension.Name], suspension)
	}
	return facts
}

// readQuotas returns the quotas of the configured applications that the caller may see, or only those of one.
func (s *applicationReporter) readQuotas(ctx context.Context, configured map[string]bool, only string) map[string][]api.Quota {
	byName := map[string][]api.Quota{}
	areCountersLost := s.countDownMembers() > 1 // a counter has two copies
	var mu sync.Mutex                           // guards byName
	var queries goroutine.Group
	for name := range configured {
		if (only != "" && name != only) || !callerScope(ctx).Has(name) {
			continue
		}
		queries.Go(func() { // the counters combine concurrent queries into batches
			quotas := s.applications.Quotas(ctx, name)
			if areCountersLost {
				for i := range quotas {
					quotas[i].Used = nil
				}
			}
			mu.Lock()
			defer mu.Unlock()
			byName[name] = quotas
		})
	}
	queries.Wait()
	return byName
}

// alertsByApplication returns the problems that concern a single application, which its contacts are also told about.
func (s *applicationReporter) alertsByApplication() map[string][]api.Alert {
	var status api.Status
	s.fillProblems(&status)
	byName := map[string][]api.Alert{}
	for _, a := range status.Problems {
		if a.Application != "" {
			a.Node = ""
			byName[a.Application] = append(byName[a.Application], a)
		}
	}
	return byName
}

// visibleApplications returns the sorted names of a limited caller's applications. For other callers, it returns those
// that are configured, suspended, have an API key, or have recently sent mail under a name that a rule has assigned.
func (s *applicationReporter) visibleApplications(ctx context.Context, facts *applicationFacts) []string {
	if scope := callerScope(ctx); scope != nil {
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
func (s *applicationReporter) applicationStatus(name string, facts *applicationFacts, details *api.ApplicationDetails) api.ApplicationStatus {
	a := api.ApplicationStatus{Name: name, Declared: facts.configured[name], Suspensions: facts.suspensions[name], ApplicationDetails: details}
	a.Quotas = append([]api.Quota{}, facts.quotas[name]...)
	a.Exceeded = s.applications.ExceededLimit(name)
	a.Alerts = facts.alerts[name]
	if facts.volumes != nil {
		a.Volume = new(toAPICounts(facts.volumes.Current[stats.NameOf(stats.Owner, name).Text]))
		a.Since = optionalTime(facts.volumes.Since)
		wasTooLow := raiseCounts(a.Volume, facts.recorded.counts[name])
		a.Partial = facts.volumes.Partial || facts.membersDown > 0 || wasTooLow || !facts.recorded.isComplete
	}
	if keys := facts.keys[name]; keys > 0 || facts.keysComplete {
		a.Keys = &keys
	}
	if !facts.entriesLoaded {
		return a
	}
	stored := s.applications.Describe(name)
	a.Suspensions = append([]api.SiteSuspension{}, a.Suspensions...)
	a.Suppressed = &stored.Suppressed
	a.Webhooks = stored.Webhooks
	for i := range a.Webhooks {
		a.Webhooks[i].Stopped = a.Keys != nil && *a.Keys == 0
		a.Webhooks[i].Uncertain = a.Keys == nil || facts.isStale
	}
	if details != nil {
		details.SuppressedRecipients = stored.Suppressions
	}
	return a
}

// applicationDetails reads an application's settings, queue, failures, sandbox, credentials and webhook attempts.
func (s *applicationReporter) applicationDetails(ctx context.Context, name string) *api.ApplicationDetails {
	details := &api.ApplicationDetails{Settings: s.applications.Settings(name), SinglePause: s.node.Map().FormatVersion < formatversion.PersonalPauses}
	ctx = withScope(ctx, []string{name}) // every caller gets the figures that the team sees
	var queries goroutine.Group
	queries.Go(func() {
		if totals, err := s.messages.countOwn(ctx, &api.CountRequest{}); err == nil && len(totals.Stale) == 0 {
			details.Queue = totals
		}
	})
	queries.Go(func() {
		found, err := s.messages.searchMessages(ctx, &api.SearchRequest{Query: "is:failed since:1d", Limit: maxShownFailures})
		if err == nil && len(found.Missing) == 0 && (len(found.Messages) > 0 || found.Cursor == "") {
			details.Failures = withOnlyMatching(found.Messages)
		}
	})
	queries.Go(func() { details.Sandbox = s.applicationSandbox(ctx, name) })
	queries.Go(func() {
		details.Credentials, _ = s.credentials.listCredentials(ctx, &api.CredentialListRequest{Application: name})
	}) // nil is unknown
	if len(s.queue.ListEntries(queue.SecretEntryPrefix+name+"/")) > 0 { // it has a webhook
		details.Attempts = s.applications.WebhookAttempts(ctx, name)
	}
	queries.Wait()
	return details
}

// withOnlyMatching makes each result list only the recipients that its search is about.
func withOnlyMatching(results []api.Found) []api.Found {
	for i := range results {
		if m := &results[i]; m.Matched > 0 { // an older leader does not report them
			m.To = m.Matching
			m.Recipients = m.Matched
		}
	}
	return results
}

// countDownMembers returns the number of members that are unresponsive.
func (s *clusterView) countDownMembers() int {
	return len(slices.DeleteFunc(slices.Clone(s.node.Nodes()), func(n health.NodeStatus) bool { return n.Alive }))
}

// isUnused reports whether an application, all of whose figures and details are known, has no trace of use.
func isUnused(a *api.ApplicationStatus) bool {
	return *a.Volume == api.Counts{} && a.Queue.Total == 0 && *a.Suppressed+len(a.Webhooks) == 0 &&
		a.Credentials != nil && len(a.Credentials.Credentials) == 0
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
		add(a.Suppressed == nil, "suspensions, suppressions and webhooks are unknown, because this node has not loaded all of them yet")
		add(a.Suppressed != nil && a.Webhooks == nil, "the webhooks are unknown, because this node lacks their encryption key")
		add(a.HasUnknownQuota(), "the quota in use is unknown, because the nodes that count it have not responded")
		if a.ApplicationDetails != nil {
			add(a.Credentials != nil && a.Credentials.UseUnknown, "a credential may have been used later than shown, because a node has not responded")
			add(a.Queue == nil, "the queued mail is unknown, because a part of the queue has not responded in time")
			add(a.Failures == nil, "the failed messages are unknown, because a part of the queue has not responded in time")
			add(a.Attempts.UnknownNodes > 0, "some webhook attempts are unknown, because a node has not reported them")
		}
	}
	return notes
}
