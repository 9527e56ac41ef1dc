package setup

import (
	"slices"
	"time"

	"quorumta/cluster/control"
)

// formerMemberPeriod is how long after a recovery the former members may rejoin without a token. The certificates of
// machines that never return must not stay valid.
const formerMemberPeriod = 30 * 24 * time.Hour

// FormerCluster describes the cluster that a recovery has replaced. The zero value admits nobody.
type FormerCluster struct {
	ID string
	// Earlier lists the clusters from which earlier recoveries on the node led to this one, oldest first.
	Earlier     []string
	Members     []control.Member
	RecoveredAt time.Time
}

// IDs returns the IDs of all clusters that the node has left by a recovery, oldest first.
func (c FormerCluster) IDs() []string {
	if c.ID == "" {
		return nil
	}
	return append(slices.Clone(c.Earlier), c.ID)
}

// admits reports whether the holder of a certificate may rejoin as a witness or as a full node.
func (c FormerCluster) admits(cert control.Certificate, witness bool, now time.Time) bool {
	members := slices.DeleteFunc(slices.Clone(c.Members), func(x control.Member) bool { return x.Leaving || x.Witness != witness })
	return now.Sub(c.RecoveredAt) < formerMemberPeriod && control.Map{Members: members}.Admits(cert)
}
