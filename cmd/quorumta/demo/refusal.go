package demo

import (
	"bytes"
	"context"
	"encoding/json"

	"quorumta/admin/api"
	"quorumta/bench/harness"
	"quorumta/bench/sink"
	"quorumta/mail"
)

// refuseNode makes the next hop refuse to relay for one leader, until the history shows that another node has
// delivered in its place or sendCtx is done.
func (l *timeline) refuseNode(ctx, sendCtx context.Context) error {
	victim, _, err := l.chooseVictim(ctx, 0)
	if err != nil {
		return err
	}
	if err := l.trial.Sink.SetMode(sink.Mode{Deny: victim.Name}); err != nil {
		return err
	}
	l.printf("The next hop refuses to relay for %s.", victim.Name)
	var helper string
	err = harness.WaitFor(sendCtx, "another node to deliver", harness.QueryInterval, func() (bool, error) {
		helper = l.findHelper(sendCtx)
		return helper != "", nil
	})
	if err == nil {
		l.printf("Takeover: %s delivers the mail of %s.", helper, victim.Name)
	} else {
		l.printf("Sending has stopped before another node was seen to take over.")
	}
	if err := l.trial.Sink.SetMode(sink.Mode{}); err != nil {
		return err
	}
	l.printf("The next hop relays for %s again.", victim.Name)
	return nil
}

// findHelper returns a node that has delivered a message for its shard's leader, or "".
func (l *timeline) findHelper(ctx context.Context) string {
	lines, _ := l.trial.Cluster.Events(ctx) // the caller retries
	delegated := map[mail.MessageID]string{}
	for line := range bytes.Lines(lines) {
		var e api.Event
		if json.Unmarshal(line, &e) != nil {
			continue
		}
		switch {
		case e.Helper != "":
			delegated[e.ID] = e.Helper
		case e.Event == "delivered" && e.Node == delegated[e.ID]:
			return e.Node
		}
	}
	return ""
}
