package alert

import (
	"cmp"
	"strings"
	"time"

	"quorumta/admin/api"
	"quorumta/telemetry/mailflow"
)

// A side effect may outlast its outage by sideEffectLag. After maxSideEffectDelay, it is announced in any case.
const (
	sideEffectLag      = 5 * time.Minute
	maxSideEffectDelay = 24 * time.Hour
)

// impactScope says how much mail a problem stops. The widest comes first.
type impactScope int

const (
	allMail impactScope = iota
	oneRoute
	oneDomain
	oneApplication
	oneSender
	noMail
)

// impactScopeOf returns how much mail a problem affects.
func impactScopeOf(a api.Alert) impactScope {
	switch {
	case a.Name == shardWithoutLeader || a.Name == addressUnheld || IsQuorumLoss(a):
		return allMail
	case a.Impact == "":
		return noMail
	case a.Name != mailFails:
		return oneRoute
	}
	// The ID ends with the scope of the failing mail, which starts with its kind.
	_, scope, _ := strings.Cut(strings.TrimPrefix(a.ID, mailFails+"/"), "/")
	switch kind, _, _ := strings.Cut(scope, "/"); mailflow.Kind(kind) {
	case mailflow.All, mailflow.Outside:
		return allMail
	case mailflow.Router, mailflow.Node:
		return oneRoute
	case mailflow.Provider, mailflow.Domain:
		return oneDomain
	case mailflow.Application, mailflow.Client:
		return oneApplication
	}
	return oneSender
}

// CompareImpact orders problems by how much mail they stop, the widest first.
func CompareImpact(a, b api.Alert) int { return cmp.Compare(impactScopeOf(a), impactScopeOf(b)) }

// IsQuorumLoss reports whether a is about a member whose absence leaves the cluster without a quorum.
func IsQuorumLoss(a api.Alert) bool { return a.Name == nodeDown && a.Critical }

// IsOutage reports whether a stops a shard or a whole route.
func IsOutage(a api.Alert) bool { return a.Critical && impactScopeOf(a) <= oneRoute }

// IsNotificationDue reports whether it is time to announce an alert. outageAt is when an outage was last active.
func IsNotificationDue(a api.Alert, outageAt, now time.Time) bool {
	r := ruleNamed(a.Name)
	age := now.Sub(a.Since.Time).Abs() // the reporting node's clock may be ahead
	if r.SideEffect && now.Sub(outageAt) < sideEffectLag {
		return age >= maxSideEffectDelay
	}
	return age >= r.NotifyAfter
}

// FailureCause returns a word that changes if the same mail begins to fail for another reason, or "" for other alerts.
func FailureCause(a api.Alert) string {
	if a.Impact == "" {
		return ""
	}
	return cmp.Or(strings.ReplaceAll(mailflow.ReplyCodes(a.Reply), " ", "-"), "no-reply")
}
