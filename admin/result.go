package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"connectrpc.com/connect/v2"

	"quorumta/admin/api"
	"quorumta/cluster/group"
	"quorumta/cluster/wire"
	"quorumta/internal/rpc"
	"quorumta/queue/intake"
	"quorumta/queue/kv"
)

// changesState reports whether a request can change the cluster.
func (p *procedure) changesState(request any) bool {
	return p.isChange && !isDryRun(request) && (p.isCheck == nil || !p.isCheck(request))
}

// isDryRun reports whether a request embeds an api.Operation that only asks what would change.
func isDryRun(request any) bool {
	q, ok := request.(interface{ IsDryRun() bool })
	return ok && q.IsDryRun()
}

// mayTakeEffect reports whether a change that returned err may have been made, or may still be. That includes
// every unanswered RPC and abandoned wait, so that no procedure has to tell them apart.
func mayTakeEffect(err error) bool {
	uncertainErrors := []error{group.ErrUnknownOutcome, intake.ErrCommitUnknown, kv.ErrLocalOnly, context.DeadlineExceeded, context.Canceled}
	return slices.ContainsFunc(uncertainErrors, func(target error) bool { return errors.Is(err, target) }) ||
		(errors.Is(err, wire.ErrUnreachable) && !errors.Is(err, rpc.ErrNoMethod))
}

// errorText returns the text of an error without its Connect code.
func errorText(err error) string {
	if coded, ok := errors.AsType[*connect.Error](err); ok && !errors.Is(err, wire.ErrUnreachable) {
		return coded.Message()
	}
	return err.Error()
}

// prepareErrorResponse returns the error that a client gets for a procedure that returned response and err. It sets the
// response headers that say whether the change may still take effect, and how far it got.
func prepareErrorResponse(ctx context.Context, err error, changesState bool, response any) error {
	if changesState && mayTakeEffect(err) {
		err = api.NewError(connect.CodeUnavailable, fmt.Errorf("%w (%s)", api.ErrOutcomeUnknown, errorText(err)))
		api.SetResponseHeader(ctx, api.OutcomeHeader, api.OutcomeUnknown)
	}
	if done, _ := response.(*api.Result); done != nil {
		done.AttachToResponse(ctx)
	}
	return withConnectCode(err)
}

// singleChangeResult returns the response to a command that changes one item unless it fails with err.
func singleChangeResult(err error) (*api.Result, error) {
	if err != nil {
		return nil, err
	}
	return api.ChangedResult(1), nil
}

// partialResult returns the response to a command that ended with err after it had produced result. If it has changed
// something, the error is part of the result, because older clients would not see the count otherwise.
func partialResult(result *api.Result, err error) (*api.Result, error) {
	if err == nil || result.Changed == 0 || result.DryRun {
		return result, err
	}
	result.Error = errorText(err)
	result.Refused = connect.CodeOf(withConnectCode(err)) == connect.CodeFailedPrecondition
	result.OutcomeUnknown = result.OutcomeUnknown || mayTakeEffect(err)
	return result, nil
}
