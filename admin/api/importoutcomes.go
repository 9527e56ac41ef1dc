package api

import "context"

// The procedures of ImportOutcomes.
const (
	ProcQueueImportOutcomesCheck Procedure[ImportRequest, OutcomesCheck] = "QueueImportOutcomesCheck"
	ProcQueueImportOutcomes      Procedure[ImportRequest, Result]        = "QueueImportOutcomes"
)

// OutcomesCheck says whether the outcomes in an ImportRequest would change a restored message.
type OutcomesCheck struct {
	Changes bool `json:"changes"`
}

// ImportOutcomes applies the outcomes of another copy, which q.Events holds, to a restored message, unless dryRun
// is set. It reports whether they change the message. Only a change is audited. If q.Events holds an
// acceptance instead, the message has completed, and is added to the history if the cluster lacks it.
func (c *Client) ImportOutcomes(ctx context.Context, q ImportRequest, dryRun bool) (bool, error) {
	check, err := c.Call(ctx, ProcQueueImportOutcomesCheck, q)
	if err != nil {
		return false, err
	}
	if check.Changes && !dryRun {
		_, err = c.Call(ctx, ProcQueueImportOutcomes, q)
	}
	return check.Changes, err
}
