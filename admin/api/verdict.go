package api

import (
	"cmp"
	"slices"
	"strings"

	"quorumta/internal/netutil"
)

// VerdictFlowing is the verdict on a cluster whose mail gets through.
const VerdictFlowing = "Mail is flowing"

// VerdictUnknown precedes the reason for which there is no verdict.
const VerdictUnknown = "Mail status is unknown: "

// VerdictNotDeliveredTo precedes the hosts in the impact of a failing next hop.
const VerdictNotDeliveredTo = "Mail is being accepted, but not delivered to "

// Verdict says in one sentence, without a final period, whether mail is getting through. It can contain untrusted
// text. s is nil if the cluster has not responded.
func (s *Status) Verdict() string {
	if s == nil {
		return VerdictUnknown + "the cluster is not responding"
	}
	switch outage := s.clusterOutage(); {
	case s.StandDownReason() != "":
		return verdictStoodDown
	case outage != "" && s.Starting:
		return VerdictUnknown + "this node has just started"
	case outage != "" && s.UsesFallback():
		return "The cluster accepts mail only through its fallback queue" + s.downNodesClause()
	case outage != "":
		return outage
	}
	impact, critical := s.widestImpact()
	switch {
	case critical:
		return impact
	case len(s.SuspendedHops) > 0:
		return s.suspensionVerdict()
	case slices.ContainsFunc(s.Alerts, func(a Alert) bool { return a.Name == "QuorumtaMailDoesNotMove" }):
		return "Mail is being accepted, but delivery is stalled"
	case impact != "":
		return impact
	case slices.ContainsFunc(s.Alerts, func(a Alert) bool { return a.Critical && a.IsAboutSite() }):
		return "Mail is being accepted, but a next hop is failing" // an older version gives no impact
	case s.ProblemsUnknown:
		return VerdictUnknown + "this node lacks the reports of other nodes"
	}
	return VerdictFlowing
}

// IsSuspended reports whether the verdict is about a suspension.
func (s *Status) IsSuspended() bool {
	return s != nil && len(s.SuspendedHops) > 0 && s.Verdict() == s.suspensionVerdict()
}

// suspensionVerdict returns the verdict that names the suspended next hops.
func (s *Status) suspensionVerdict() string {
	var names []string
	for _, key := range s.SuspendedHops {
		if name := netutil.NextHopLabel(key); !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return "Mail is being accepted, but delivery to " + JoinNames(names) + " is suspended"
}

// widestImpact returns the first impact among the problems, which are sorted, and whether it is critical. If that is a
// next hop's, it names all hops with a critical alert, since any of them may carry the most mail.
func (s *Status) widestImpact() (impact string, critical bool) {
	var hops []string
	for _, a := range s.Problems {
		critical = a.Critical && !a.Notice
		hop, isHop := strings.CutPrefix(a.Impact, VerdictNotDeliveredTo)
		if isHop && critical && !slices.Contains(hops, hop) {
			hops = append(hops, hop)
		}
		if a.Impact != "" && len(hops) == 0 {
			return a.Impact, critical
		}
	}
	if len(hops) == 0 {
		return "", false
	}
	return VerdictNotDeliveredTo + JoinNames(hops), true
}

// UsesFallback reports whether a node that rejects other mail accepts that of some clients into its fallback queue.
func (s *Status) UsesFallback() bool {
	return slices.ContainsFunc(s.Nodes, func(n Node) bool { return n.FallbackReady && n.NotReady.RejectsMail() })
}

// CountLeaderless returns the number of shards that have no leader.
func (s *Status) CountLeaderless() (count int) {
	for _, shard := range s.Shards {
		if shard.Leader == "" {
			count++
		}
	}
	return count
}

// clusterOutage says how the state of the nodes and shards stops mail, or returns "" if it does not.
func (s *Status) clusterOutage() string {
	leaderless := s.CountLeaderless()
	oneZone := 0
	for _, shard := range s.Shards {
		if shard.OneZone {
			oneZone++
		}
	}
	switch {
	case leaderless == len(s.Shards):
		return "The cluster is not accepting mail" + s.downNodesClause()
	case leaderless > 0:
		return "Some mail is delayed" + cmp.Or(s.downNodesClause(), ": part of the queue has no leader")
	case oneZone == len(s.Shards):
		return "The cluster is not accepting new mail: it cannot replicate to a second zone"
	case s.commonRejection() != "":
		return "The cluster is not accepting new mail: " + s.commonRejection()
	}
	return ""
}

// commonRejection returns one node's reason for rejecting mail if all live nodes reject it, and otherwise "".
func (s *Status) commonRejection() (reason string) {
	for _, n := range s.Nodes {
		if !n.Alive || n.Witness {
			continue
		}
		if !n.NotReady.RejectsMail() {
			return ""
		}
		reason = n.NotReady.Detail
	}
	return reason
}

// downNodesClause returns a clause such as ": n1 is down", or "" if no node is. A refused node may well be running, so
// it is named as too old instead.
func (s *Status) downNodesClause() string {
	var down, tooOld, clauses []string
	for _, n := range s.Nodes {
		switch {
		case n.Refusal != "":
			tooOld = append(tooOld, n.Name)
		case !n.Alive:
			down = append(down, n.Name)
		}
	}
	if len(down) > 0 {
		clauses = append(clauses, describeNodes(down, "down"))
	}
	if len(tooOld) > 0 {
		clauses = append(clauses, describeNodes(tooOld, "too old for this version"))
	}
	if len(clauses) == 0 {
		return ""
	}
	return ": " + strings.Join(clauses, ", and ")
}

// describeNodes returns a clause that says that the named nodes are in a state.
func describeNodes(names []string, state string) string {
	if len(names) == 1 {
		return names[0] + " is " + state
	}
	return JoinNames(names) + " are " + state
}

// JoinNames joins names as "a, b and c".
func JoinNames(names []string) string {
	if len(names) < 2 {
		return strings.Join(names, "")
	}
	return strings.Join(names[:len(names)-1], ", ") + " and " + names[len(names)-1]
}
