package alert

import (
	"regexp"
	"slices"
	"strings"

	"quorumta/admin/api"
	"quorumta/internal/netutil"
)

// Cause is a problem together with the others that its repair would end.
type Cause struct {
	// Alert is the problem that names the cause best. It has the highest severity of All, and names the nodes
	// that report the same.
	api.Alert
	// All lists the problems as they were reported, including Alert.
	All []api.Alert
	// QuorumLoss is set if the cause is that some shards lack a quorum.
	QuorumLoss bool
}

// quorumKey is the key of the cause that is a lost quorum.
const quorumKey = "quorum"

// quorumEffects names the problems that accompany a lost quorum.
var quorumEffects = []string{
	shardWithoutLeader, nodeDown, nodeNotReady, addressUnheld,
	"QuorumtaFallbackQueueInUse", "QuorumtaProgramsWait", "QuorumtaClientsToldToWait", "QuorumtaMailDoesNotMove", "QuorumtaUnsettled",
}

// GroupByCause arranges a sorted list of problems so that each cause appears once, in the place of its first problem.
func GroupByCause(problems []api.Alert) (causes []Cause) {
	quorumLost := slices.ContainsFunc(problems, func(a api.Alert) bool { return a.Name == shardWithoutLeader || IsQuorumLoss(a) })
	index := map[string]int{}
	for _, a := range problems {
		root := rootOf(a, problems)
		key := causeKey(root, quorumLost)
		i, seen := index[key]
		if !seen {
			i = len(causes)
			index[key] = i
			causes = append(causes, Cause{Alert: root, QuorumLoss: key == quorumKey})
		}
		causes[i].add(a)
	}
	return causes
}

// add adds a problem to the cause.
func (c *Cause) add(a api.Alert) {
	c.All = append(c.All, a)
	c.Critical = c.Critical || (a.Critical && !a.Notice)
	c.Notice = c.Notice && a.Notice
	c.Unconfirmed = c.Unconfirmed && a.Unconfirmed
	switch {
	case c.QuorumLoss && a.Name == nodeDown:
		c.Action = a.Action                                    // it says what the clients experience
		if c.Name == nodeDown && a.Since.After(c.Since.Time) { // the last failure has cost the quorum
			c.Since = a.Since
		}
	case a.Name == c.Name:
		nodes := strings.Fields(c.Node + " " + a.Node)
		slices.Sort(nodes)
		c.Node = strings.Join(slices.Compact(nodes), " ")
		if a.Since.Before(c.Since.Time) {
			c.Since = a.Since
		}
	}
}

// rootOf returns the problem that explains a, or a itself.
func rootOf(a api.Alert, problems []api.Alert) api.Alert {
	followsFrom := ruleNamed(a.Name).FollowsFrom
	isRefusal := isRefusalOfNewMail(a) && a.Application != ""
	if len(followsFrom) == 0 && !isRefusal && a.Name != nextHopCheckFails {
		return a
	}
	for _, b := range problems {
		switch {
		case slices.Contains(followsFrom, b.Name) && b.Node == a.Node,
			isRefusal && b.Application == a.Application && (b.Name == applicationOverQuota || b.Name == applicationCannotLogIn),
			a.Name == nextHopCheckFails && b.IsAboutSite() && netutil.NextHopMatches(b.Subject, a.Subject):
			return b
		}
	}
	return a
}

// isRefusalOfNewMail reports whether a is about mail that fails at submission.
func isRefusalOfNewMail(a api.Alert) bool { return strings.HasPrefix(a.ID, mailFails+"/submission/") }

// shardNumber matches the number of a shard in a summary.
var shardNumber = regexp.MustCompile(`[Ss]hard \d+`)

// causeKey returns a key that the problems with the same cause share. A problem that reads the same for several nodes or
// shards has one cause.
func causeKey(a api.Alert, quorumLost bool) string {
	switch {
	case quorumLost && (slices.Contains(quorumEffects, a.Name) || isRefusalOfNewMail(a)):
		return quorumKey
	case a.IsAboutSite():
		return api.SiteProblemID(netutil.NextHopKey(a.Subject))
	}
	return strings.Join([]string{a.Name, shardNumber.ReplaceAllString(a.Summary, ""), a.Action, a.Reply}, "\n")
}
