package node

import (
	"context"
	"time"

	"quorumta/mail"
	"quorumta/sendapi"
)

// endMistakenSuppression implements delivery.Options.Unsuppress.
func (n *node) endMistakenSuppression(ctx context.Context, owner mail.Application, a mail.Address, age time.Duration) error {
	if owner.Kind != mail.KindNamed { // only these have a suppression list
		return nil
	}
	return sendapi.RemoveMistakenSuppression(ctx, n.queue, owner.Name, a, age)
}
