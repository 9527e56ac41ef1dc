package alert

import (
	"slices"
	"strings"

	"quorumta/admin/api"
)

// describeLockout rewords the alerts about a lost quorum if it also costs the cluster its floating address. Clients of
// that address then get no reply at all, and a device that never retries loses its mail. Only texts change, so no
// notification results.
func (r *evaluation) describeLockout(observed []api.Alert) {
	effect := r.lockoutEffect()
	if effect == "" {
		return
	}
	for i := range observed {
		a := &observed[i]
		switch {
		case a.Name == shardWithoutLeader:
			cause, _, _ := strings.Cut(a.Summary, ": ")
			a.Summary = cause + ": " + effect
		case IsQuorumLoss(*a):
			a.Action = "The remaining nodes have no quorum, so " + effect + ". " + StartAdvice
		}
	}
}

// lockoutEffect returns a clause about the floating addresses that no node holds or will keep, or "" if there are none.
func (r *evaluation) lockoutEffect() string {
	var unheld, expiring []string
	for _, f := range r.addresses {
		switch {
		case r.acceptsMailAt(f):
		case r.isUnheld(f):
			unheld = append(unheld, f.Address)
		case r.isHeldOnlyForWaiting(f):
			expiring = append(expiring, f.Address)
		}
	}
	switch {
	case len(unheld) > 0:
		return "devices cannot connect to the floating address " + api.JoinNames(unheld)
	case len(expiring) > 0:
		return "devices cannot connect to the floating address " + api.JoinNames(expiring) + " once outage_wait has passed"
	}
	return ""
}

// isHeldOnlyForWaiting reports whether the holders of an address will release it once outage_wait has passed.
// It requires that none of them accepts mail. While only disks are stalled, no member is down and the address stays.
func (r *evaluation) isHeldOnlyForWaiting(f api.FloatingAddress) bool {
	mayKeep := func(node string) bool { return r.addressAt(node, f.Address).State != api.AddressNotReady }
	return len(f.Holders) > 0 && !slices.ContainsFunc(f.Holders, mayKeep) && slices.ContainsFunc(r.cluster.Down, IsQuorumLoss)
}
