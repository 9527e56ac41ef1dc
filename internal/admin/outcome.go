package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"connectrpc.com/connect"

	"quorumta/cluster"
	"quorumta/internal/admin/api"
	"quorumta/queue"
)

// readOnly lists the procedures that change nothing although they need more than the viewer role.
var readOnly = []string{"AccessList", "ClusterBackup", "ConfigurationForecast", "NodeProfile", "QueueContent", "ViewLink"}

// changesState reports whether a request can change the cluster.
func changesState(method string, request any) bool {
	push, ok := request.(*api.PushRequest)
	return requiredRole(method) != cluster.Look && !slices.Contains(readOnly, method) && !(ok && push.Check)
}

// mayTakeEffect reports whether a change that returned err may have been made, or may still be. That includes
// every unanswered RPC and abandoned wait, so that no procedure has to tell them apart.
func mayTakeEffect(err error) bool {
	unknown := []error{cluster.ErrUnknownOutcome, queue.ErrUnsettled, queue.ErrNoteHere, context.DeadlineExceeded, context.Canceled}
	return slices.ContainsFunc(unknown, func(target error) bool { return errors.Is(err, target) }) ||
		errors.Is(err, cluster.ErrUnreachable) && !errors.Is(err, cluster.ErrNoMethod)
}

// unknownOutcome returns the error that tells a client that a change may take effect despite err.
func unknownOutcome(err error) error {
	coded := connect.NewError(connect.CodeUnavailable, fmt.Errorf("%w (%s)", api.ErrOutcomeUnknown, errorText(err)))
	coded.Meta().Set(api.OutcomeHeader, api.OutcomeUnknown)
	return coded
}

// errorText returns the text of an error without its Connect code.
func errorText(err error) string {
	if coded, ok := errors.AsType[*connect.Error](err); ok && !errors.Is(err, cluster.ErrUnreachable) {
		return coded.Message()
	}
	return err.Error()
}

// partialResult builds the response to a bulk action that affected n messages. If the action failed after some
// progress, the error goes into Done.Left, because returning it would hide the count.
func partialResult(n int, err error) (*api.Done, error) {
	if err != nil && n > 0 {
		return &api.Done{Count: n, Skipped: []string{err.Error()}, Unknown: mayTakeEffect(err)}, nil
	}
	return &api.Done{Count: n}, err
}
