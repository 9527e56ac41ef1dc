package node

import (
	"context"

	"quorumta/admin/api"
	"quorumta/cluster/control"
	"quorumta/internal/keepalived"
	"quorumta/node/recovery"
)

// wireSilence loads the state that keeps a restored cluster silent.
func (n *node) wireSilence() {
	o := recovery.SilenceOptions{Node: n.cluster, DataDir: n.startConfig.DataDir, LocalAddresses: keepalived.LocalAddresses, Log: n.log}
	if n.machine.addresses != nil {
		o.LocalAddresses = n.machine.addresses
	}
	n.silence = recovery.NewSilence(o)
}

// isSilent reports whether another cluster may own this one's name and credentials: this one is an unused restore, or
// has been replaced by a recovery. The node then sends nothing on its own initiative, and uses nothing up.
func (n *node) isSilent() bool { return n.silence.IsActive() || n.cluster.StandDownReason() != nil }

// unlessSilent wraps run so that it runs only while isSilent returns false.
func (n *node) unlessSilent(run func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error {
		select {
		case <-n.silence.Ended():
		case <-ctx.Done():
			return nil
		}
		if n.isSilent() {
			return nil
		}
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		result := make(chan error, 1)
		go func() { result <- run(ctx) }()
		select {
		case err := <-result:
			return err
		case <-n.cluster.StoodDown():
			cancel()
			<-result
			return nil
		}
	}
}

// followRecovery does what remains after a restore or a recovery, on this node or on another, until ctx ends.
func (n *node) followRecovery(ctx context.Context) error {
	n.silence.Run(ctx)
	if n.cluster.StandDownReason() == nil {
		client := n.admin.ClientFor(recovery.ByRecover, api.Permissions{Role: string(control.RoleAdmin)})
		recovery.ImportOldData(ctx, n.startConfig.DataDir, client, n.log)
	}
	select {
	case <-n.cluster.StoodDown():
		n.notifySystemd("STATUS=" + n.cluster.StandDownReason().Error())
	case <-ctx.Done():
	}
	return nil
}
