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
// is set. It reports whether they change the message. Only a change is audited.
func (c *Client) ImportOutcomes(ctx context.Context, q ImportRequest, dryRun bool) (bool, error) {
	check, err := call(ctx, c, ProcQueueImportOutcomesCheck, &q)
	if err != nil {
		return false, err
	}
	if check.Changes && !dryRun {
		_, err = call(ctx, c, ProcQueueImportOutcomes, &q)
	}
	return check.Changes, err
}
