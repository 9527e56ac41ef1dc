package cli

import (
	"context"
	"errors"

	"quorumta/admin/api"
)

// EnsureFlag holds the flag that lets a script repeat a command which otherwise fails, or acts again, the second
// time.
type EnsureFlag struct {
	Ensure bool `help:"Succeed without a change if the requested state already exists. An existing state that differs from the request is an error."`
}

// ChangeResult adds the keys of api.Result to a command's own JSON output. They are one level deeper than the command's
// own keys, which therefore win if a name is the same.
type ChangeResult struct {
	api.Result
}

// ResultIfChanged returns the ChangeResult of a command that acts on one thing: changed, or found in the requested state.
func ResultIfChanged(changed bool) ChangeResult {
	if changed {
		return ResultForCount(1)
	}
	return SkippedResult("already in the requested state")
}

// ResultForCount returns the ChangeResult of a command that changed n things.
func ResultForCount(n int) ChangeResult { return ChangeResult{api.Result{Matched: n, Changed: n}} }

// SkippedResult returns the ChangeResult of a command that left its one thing as it was.
func SkippedResult(reason string) ChangeResult { return ChangeResult{*api.UnchangedResult(reason)} }

// RunChangeQuery is like RunQuery for a request that changes something and whose response embeds an ChangeResult. If the request
// fails, the JSON output has the error and says whether the outcome is unknown.
func RunChangeQuery[A any](ctx context.Context, t *Target, s Streams, request func(*api.Client, context.Context) (A, error), printText func(A) error) error {
	return RunQuery(ctx, t, s, func(client *api.Client, ctx context.Context) (A, error) {
		response, err := request(client, ctx)
		if err != nil {
			err = PrintResult(s, t.JSON, api.Result{OutcomeUnknown: errors.Is(err, api.ErrOutcomeUnknown)}, "", err)
		}
		return response, err
	}, printText)
}

// UnchangedPrefix starts the text output of a command that found the requested state.
const UnchangedPrefix = "unchanged:"
