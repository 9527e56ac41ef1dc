package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"connectrpc.com/connect"

	"quorumta/admin/api"
	"quorumta/cluster/group"
	"quorumta/cluster/wire"
	"quorumta/internal/rpc"
	"quorumta/queue/intake"
	"quorumta/queue/kv"
)

// changesState reports whether a request can change the cluster.
func (p *procedure) changesState(request any) bool {
	push, ok := request.(*api.PushRequest)
	return p.isChange && !(ok && push.CheckOnly) && !isDryRun(request)
}

// isDryRun reports whether a request only asks what a queue command would change.
func isDryRun(request any) bool {
	switch q := request.(type) {
	case *api.ActionRequest:
		return q.DryRun
	case *api.BounceRequest:
		return q.DryRun
	case *api.EditRequest:
		return q.DryRun
	case *api.ResendRequest:
		return q.DryRun
	case *api.ResendAllRequest:
		return q.DryRun
	case *api.DismissRequest:
		return q.DryRun
	case *api.SuppressionRemoveRequest:
		return q.DryRun
	case *api.RerouteRequest:
		return q.DryRun
	}
	return false
}

// mayTakeEffect reports whether a change that returned err may have been made, or may still be. That includes
// every unanswered RPC and abandoned wait, so that no procedure has to tell them apart.
func mayTakeEffect(err error) bool {
	uncertainErrors := []error{group.ErrUnknownOutcome, intake.ErrCommitUnknown, kv.ErrLocalOnly, context.DeadlineExceeded, context.Canceled}
	return slices.ContainsFunc(uncertainErrors, func(target error) bool { return errors.Is(err, target) }) ||
		(errors.Is(err, wire.ErrUnreachable) && !errors.Is(err, rpc.ErrNoMethod))
}

// outcomeUnknownError returns the error that tells a client that a change may take effect despite err.
func outcomeUnknownError(err error) error {
	coded := connect.NewError(connect.CodeUnavailable, fmt.Errorf("%w (%s)", api.ErrOutcomeUnknown, errorText(err)))
	coded.Meta().Set(api.OutcomeHeader, api.OutcomeUnknown)
	return coded
}

// errorText returns the text of an error without its Connect code.
func errorText(err error) string {
	if coded, ok := errors.AsType[*connect.Error](err); ok && !errors.Is(err, wire.ErrUnreachable) {
		return coded.Message()
	}
	return err.Error()
}

// errorResponse returns the error that a client gets for a procedure that returned response and err.
func errorResponse(err error, changesState bool, response any) error {
	if changesState && mayTakeEffect(err) {
		err = outcomeUnknownError(err)
	}
	err = withConnectCode(err)
	coded, ok := errors.AsType[*connect.Error](err)
	if done, _ := response.(*api.Result); ok && done != nil {
		done.AttachTo(coded)
	}
	return err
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
	result.OutcomeUnknown = result.OutcomeUnknown || mayTakeEffect(err)
	return result, nil
}
