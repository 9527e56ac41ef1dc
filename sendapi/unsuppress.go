package sendapi

import (
	"context"
	"time"

	"quorumta/admin"
	"quorumta/mail"
	"quorumta/queue"
)

// RemoveMistakenSuppression removes an application's suppression of an address if a bounce of at most the given age
// caused it. Suppressions that the application added, or that a complaint caused, stay.
func RemoveMistakenSuppression(ctx context.Context, q *queue.Queue, application string, a mail.Address, age time.Duration) error {
	const clockTolerance = 5 * time.Second
	n, ok := q.GetEntry(suppressionKey(application, a))
	if !ok || admin.IsOptOut(n) || q.Now().Sub(n.At) > age+clockTolerance {
		return nil
	}
	return q.DeleteEntry(ctx, n.Key, "circuit breaker", "the next hop was rejecting every recipient")
}
