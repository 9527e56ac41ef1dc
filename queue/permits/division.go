package permits

import (
	"cmp"
	"math"
	"slices"
	"time"

	"quorumta/mail"
)

const (
	// lowPriorityShare is the part of a limit that nodes with less urgent mail get, as within one node.
	lowPriorityShare = 1.0 / 8
	// A turn at a connection lasts at least minTurn, and up to briefTurn while the node has brief mail. So does
	// the turn of less urgent mail under a rate limit, which would otherwise end before the rate allows a message.
	// A node has startTimeout to begin using its turn.
	minTurn      = 100 * time.Millisecond
	briefTurn    = 400 * time.Millisecond
	startTimeout = time.Second
	// staleAfter is how long a node may miss its reports before it is passed over.
	staleAfter = 3 * refreshInterval
)

// These limits apply to holder.balance, and are in connection-seconds.
const (
	// incumbentAdvantage is how much more another node must be owed before it takes over a connection for its backlog.
	// It makes such turns last seconds, because each costs a new connection.
	incumbentAdvantage = 2.0
	// maxBriefDebt is the debt above which brief mail gives a node no precedence.
	maxBriefDebt = 3.0
	// lowPriorityCredit is how much a node with less urgent mail must be owed to get a turn.
	lowPriorityCredit = 0.25
	maxBalance        = 10.0
)

// noPriority ranks a node without waiting mail below all others.
const noPriority = mail.LowestPriority - 1

// epsilon absorbs rounding errors in shares.
const epsilon = 1e-9

// divideLimit sets the target of each holder: the connections and the share of the rates that it should have now.
//
// A node's entitlement is its weighted max-min fair share of the connections. It always has the whole part of
// that, and takes turns at the connections that the fractions add up to.
func divideLimit(holders map[string]*holder, limit int, now time.Time) {
	var wanting, rated []*holder
	for _, h := range holders {
		h.target = Grant{}
		h.entitlement = 0
		if now.Sub(h.reportedAt) > staleAfter {
			h.target = h.granted
			limit -= h.connections()
			continue
		}
		if h.wanted > 0 {
			wanting = append(wanting, h)
		}
		if h.usesRates {
			rated = append(rated, h)
		}
	}
	scarce := limit > 0 && limit < len(wanting)
	if limit > 0 {
		divideConnections(wanting, limit, scarce, now)
	}
	weights, _ := computeWeights(rated, true)
	for i, h := range rated {
		h.target.Share = weights[i]
		if scarce { // a share is useless without a connection
			h.target.Share = float64(h.target.Connections) / float64(limit)
		}
	}
}

// divideConnections sets each holder's target number of connections. Each gets the whole part of its entitlement, and
// the holders take turns at the remaining connections. scarce means that there are fewer connections than holders.
func divideConnections(wanting []*holder, limit int, scarce bool, now time.Time) {
	// With enough connections, single messages do not move any: they get their turn within their node.
	weights, topPriority := computeWeights(wanting, scarce)
	saturated := isSaturated(wanting, limit)
	for _, h := range wanting {
		h.target.Contended = scarce || (saturated && len(h.demand.Backlogs) == 0)
		h.usable = h.wanted
		if saturated && (h.demand.Idle || h.demand.SmallJobCount > 0) {
			h.usable = min(h.wanted, h.active+h.demand.SmallJobCount)
		}
	}
	assignEntitlements(wanting, weights, limit)
	var candidates []*holder // the holders whose entitlement has a fractional part
	for _, h := range wanting {
		h.target.Connections = int(h.entitlement + epsilon)
		limit -= h.target.Connections
		if h.entitlement > float64(h.target.Connections)+epsilon {
			candidates = append(candidates, h)
		}
		outranked := h.priority() < topPriority && (scarce || !h.demand.Idle)
		if outranked && !h.outranked { // what it was owed earlier must not delay the urgent mail
			h.balanceSeconds = min(h.balanceSeconds, 0)
		}
		h.outranked = outranked
	}
	slices.SortFunc(candidates, func(a, b *holder) int { return compareTurnRanks(a, b, now) })
	for i, h := range candidates {
		if i < limit {
			h.target.Connections++
		} else if h.target.Connections == 0 && !h.outranked && (h.demand.Brief || h.priority() > 0) {
			h.target.WillGrow = true // its turn is about to come
		}
	}
}

// isSaturated reports whether the nodes want more connections than there are, and one of them has a backlog. No
// node then gets a connection in reserve.
func isSaturated(wanting []*holder, limit int) bool {
	wanted := 0
	backlog := false
	for _, h := range wanting {
		wanted += h.wanted
		backlog = backlog || len(h.demand.Backlogs) > 0
	}
	return backlog && wanted > limit
}

// computeWeights returns the holders' fractions of a limit, and the highest priority among them. Each application with a
// backlog weighs the same, on however many nodes it has mail. Brief mail counts only if countBrief is set.
func computeWeights(holders []*holder, countBrief bool) (weights []float64, topPriority mail.Priority) {
	topPriority = noPriority
	priorities := make([]mail.Priority, len(holders))
	nodesByApplication := map[uint32]int{}
	for i, h := range holders {
		switch {
		case countBrief:
			priorities[i] = h.priority()
		case len(h.demand.Backlogs) > 0:
			priorities[i] = h.demand.BacklogPriority
		default:
			priorities[i] = math.MaxInt8 // its few messages are not held back, and hold nobody back
			continue
		}
		topPriority = max(topPriority, priorities[i])
		for _, id := range h.demand.Backlogs {
			nodesByApplication[id]++
		}
	}
	weights = make([]float64, len(holders))
	var high, low float64
	for i, h := range holders {
		weights[i] = h.weight(nodesByApplication, countBrief)
		if priorities[i] < topPriority {
			low += weights[i]
		} else {
			high += weights[i]
		}
	}
	for i := range weights {
		switch {
		case low == 0:
			weights[i] /= high
		case priorities[i] < topPriority:
			weights[i] *= lowPriorityShare / low
		default:
			weights[i] *= (1 - lowPriorityShare) / high
		}
	}
	return weights, topPriority
}

// weight returns how many applications the node stands for. nodesByApplication counts the nodes on which each application has
// a backlog. A node without a backlog counts as one application. If countBrief is set, so do a few waiting messages
// alongside a backlog.
func (h *holder) weight(nodesByApplication map[uint32]int, countBrief bool) (weight float64) {
	if len(h.demand.Backlogs) == 0 || (countBrief && h.demand.Brief) {
		weight = 1
	}
	for _, id := range h.demand.Backlogs {
		weight += 1 / float64(nodesByApplication[id])
	}
	return weight
}

// priority returns the highest priority that is waiting on the node.
func (h *holder) priority() mail.Priority {
	if h.demand.Idle {
		return noPriority
	}
	return h.demand.Priority
}

// assignEntitlements sets each holder's entitlement to its weighted share of limit. None gets more than it can
// use, and the others divide what it leaves.
func assignEntitlements(holders []*holder, weights []float64, limit int) {
	order := make([]int, len(holders))
	total := 0.0
	for i := range order {
		order[i] = i
		total += weights[i]
	}
	slices.SortFunc(order, func(a, b int) int { // the easiest to satisfy first
		return cmp.Compare(float64(holders[a].usable)/weights[a], float64(holders[b].usable)/weights[b])
	})
	remaining := float64(limit)
	for _, i := range order {
		h := holders[i]
		h.entitlement = min(float64(h.usable), remaining*weights[i]/total)
		remaining -= h.entitlement
		total -= weights[i]
	}
}

// turnRank ranks a node's reason for having one of the connections at which nodes take turns, weakest first.
type turnRank int

const (
	rankOutranked turnRank = iota // another node has more urgent mail
	rankBacklog
	rankBrief     // it has brief mail and no other connection
	rankOverdue   // it is outranked, but is owed a turn
	rankTurnBegun // its turn has just begun
)

// hasTurn reports whether the node holds a connection beyond the whole part of its entitlement.
func (h *holder) hasTurn() bool { return h.granted.Connections > int(h.entitlement+epsilon) }

// turnRank ranks the node's reason for having one of the connections at which nodes take turns.
func (h *holder) turnRank(now time.Time) turnRank {
	// A node with only a few messages (Brief) gets precedence, unless it has had much more than its share.
	brief := h.demand.Brief && h.entitlement < 1 && !h.outranked && h.balanceSeconds > -maxBriefDebt
	switch heldFor := now.Sub(h.changedAt); {
	// A turn lasts at least minTurn, up to briefTurn for brief or less urgent rate-limited mail, and up to startTimeout
	// if the node has not begun to use it.
	case h.hasTurn() && !h.demand.Idle &&
		(heldFor < minTurn || ((brief || (h.outranked && h.usesRates)) && heldFor < briefTurn) || (h.active == 0 && !h.usesRates && heldFor < startTimeout)):
		return rankTurnBegun
	case h.outranked && !h.demand.Idle && h.balanceSeconds >= lowPriorityCredit:
		return rankOverdue
	case h.outranked:
		return rankOutranked
	case brief:
		return rankBrief
	}
	return rankBacklog
}

// compareTurnRanks orders nodes by their claim to a turn, strongest first.
func compareTurnRanks(a, b *holder, now time.Time) int {
	ca := a.turnRank(now)
	cb := b.turnRank(now)
	switch {
	case ca != cb:
		return cmp.Compare(cb, ca)
	case ca == rankBrief: // the node whose last turn is longest ago
		return cmp.Or(a.lastTurn(now).Compare(b.lastTurn(now)), cmp.Compare(a.node, b.node))
	}
	return cmp.Or(cmp.Compare(b.effectiveBalance(), a.effectiveBalance()), cmp.Compare(a.node, b.node))
}

// lastTurn returns when the node last had a turn.
func (h *holder) lastTurn(now time.Time) time.Time {
	if h.hasTurn() {
		return now
	}
	return h.changedAt
}

// effectiveBalance returns the node's balance, plus its lead if it has the turn.
func (h *holder) effectiveBalance() float64 {
	if h.hasTurn() {
		return h.balanceSeconds + incumbentAdvantage
	}
	return h.balanceSeconds
}

// updateBalances adds to each balance what the node was entitled to during elapsed, less what it had.
func updateBalances(holders map[string]*holder, elapsed time.Duration) {
	var entitled, used float64
	for _, h := range holders {
		if h.entitlement > 0 {
			entitled += h.entitlement
			used += float64(h.connections())
		}
	}
	for _, h := range holders {
		if h.entitlement > 0 {
			owed := h.entitlement*used/entitled - float64(h.connections())
			h.balanceSeconds = min(max(h.balanceSeconds+owed*elapsed.Seconds(), -maxBalance), maxBalance)
		}
	}
}
