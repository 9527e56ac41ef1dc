package admin

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"quorumta/admin/api"
	"quorumta/admin/audit"
)

// outcomeFunc adds the outcome in a procedure's response to its audit record.
type outcomeFunc[A any] = func(*audit.Record, *A)

// omitOutcome leaves a response out of the audit record, because it adds nothing or may contain secrets.
func omitOutcome[A any](*audit.Record, *A) {}

// addReload records why a reload has not applied the encryption keys.
func addReload(a *audit.Record, response *api.ReloadResponse) { a.Error = response.EncryptionError }

// addSurvival records the node that was told to survive.
func addSurvival(a *audit.Record, response *api.SurviveResponse) {
	a.Affected = []string{response.Node}
	a.Warnings = response.Warnings
	if response.Changed {
		a.Count = 1
	}
}

// addCapture records the ID of a capture, and none of its sessions.
func addCapture(a *audit.Record, response *api.Transcript) {
	a.Affected = []string{response.ID}
	a.Count = 1
}

// addTestMessage records the message of a delivery test, or why it was not queued.
func addTestMessage(a *audit.Record, response *api.DeliveryTest) {
	if m := response.Message; m != nil && m.ID != "" {
		a.Affected = append(a.Affected, string(m.ID))
	} else if m != nil {
		a.Error = m.Error
		a.OutcomeUnknown = m.Result == api.TestUnknown
	}
}

// addResentCopy records the copy that a resend has queued.
func addResentCopy(a *audit.Record, response *api.ResendResponse) {
	a.Affected = append(a.Affected, string(response.ID))
	for _, id := range response.IDs[min(1, len(response.IDs)):] {
		a.Affected = append(a.Affected, string(id))
	}
}

// addConfirmation records the configuration that was confirmed or rolled back.
func addConfirmation(a *audit.Record, response *api.UnconfirmedPush) {
	a.Affected = []string{"configuration " + strconv.FormatUint(response.Number, 10)}
	a.Arguments = ""
	if response.RollbackReason != "" {
		a.Action = rollbackCommand
	}
}

// addPush records the configuration that was stored, or that there is none.
func addPush(a *audit.Record, response *api.PushResponse) {
	if n := response.Pushed.Number; n > 0 {
		a.Affected = []string{"configuration " + strconv.FormatUint(n, 10)}
	} else if len(response.Questions) > 0 {
		a.Error = "the change needs consent: " + response.Questions[0].Text
	} else {
		a.Error = "the configuration failed validation on a node"
	}
}

// addCounts adds the result of a command to its audit record. Count stays the number of named items, if any,
// provided that something has changed.
func addCounts(a *audit.Record, result *api.Result) {
	if len(a.Affected) == 0 || result.Changed == 0 {
		a.Count = result.Changed
	}
	if len(a.Affected) == 0 {
		for _, id := range result.IDs {
			a.Affected = append(a.Affected, string(id))
		}
	}
	a.Matched = result.Matched
	a.UnknownCount = result.UnknownCount
	a.Warnings = result.Warnings
	failures := slices.Concat(result.BounceErrors, result.ImportErrors)
	if result.Error != "" {
		failures = append(failures, result.Error)
	}
	a.Error = cmp.Or(a.Error, strings.Join(failures, "; "))
	a.OutcomeUnknown = a.OutcomeUnknown || result.OutcomeUnknown
	for _, s := range result.Skipped {
		if a.Skipped == nil {
			a.Skipped = map[string]int{}
		}
		a.Skipped[s.Reason] = s.Count
	}
}
