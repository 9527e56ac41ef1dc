package admin

import "quorumta/internal/admin/api"

// partialResult builds the response to a bulk action that affected n messages. If the action failed after some
// progress, the error goes into Done.Left, because returning it would hide the count.
func partialResult(n int, err error) (*api.Done, error) {
	if err != nil && n > 0 {
		return &api.Done{Count: n, Left: []string{err.Error()}}, nil
	}
	return &api.Done{Count: n}, err
}
