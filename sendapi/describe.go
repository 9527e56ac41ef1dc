package sendapi

import (
	"net/url"
	"slices"
	"strings"

	"quorumta/admin/api"
	"quorumta/queue"
)

// maxShownSuppressions limits the suppressions that DescribeApplication lists.
const maxShownSuppressions = 100

// DescribeApplication returns an application's webhooks and newest suppressions, for display to operators. Webhooks is
// nil if this node cannot decrypt them. It works on nodes without the API port.
func DescribeApplication(q *queue.Queue, application string) api.Application {
	out := api.Application{Name: application, Suppressions: []api.Suppression{}}
	webhooks, complete := webhooksOf(q, application)
	if complete {
		out.Webhooks = []api.ApplicationWebhook{}
	}
	for _, w := range webhooks {
		webhook := api.ApplicationWebhook{
			Name: w.Name, Events: w.Events, LastResponse: w.LastResponse, At: w.At, Accepted: strings.HasPrefix(w.LastResponse, "2"),
		}
		webhook.Waiting = w.Waiting
		webhook.Failure = w.Failure
		if u, err := url.Parse(w.URL); err == nil {
			webhook.Host = u.Host
		}
		out.Webhooks = append(out.Webhooks, webhook)
	}
	for _, n := range q.ListEntries(suppressionPrefix(application)) {
		x := toSuppression(n)
		out.Suppressions = append(out.Suppressions, api.Suppression{Address: x.Address, Reason: x.Reason, Since: x.Since, Until: x.Until})
	}
	out.Suppressed = len(out.Suppressions)
	slices.SortStableFunc(out.Suppressions, func(a, b api.Suppression) int { return b.Since.Compare(a.Since.Time) })
	out.Suppressions = out.Suppressions[:min(len(out.Suppressions), maxShownSuppressions)]
	return out
}
