package admin

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"quorumta/admin/api"
	"quorumta/cluster/control"
	"quorumta/cluster/health"
	"quorumta/internal/timeutil"
)

const (
	// reservationPoll separates the checks of whether a reservation has ended.
	reservationPoll = 200 * time.Millisecond
	// handoverWait is how long a request waits for the end of a reservation whose node has already restarted.
	handoverWait = 5 * time.Second
)

// stopApproval is the permission to stop a node.
type stopApproval struct {
	node string
	// reserved is set if a reservation was stored, and renewed if the node already had one.
	reserved, renewed bool
	// warnings says why none was stored, if the cluster needs one.
	warnings []string
}

// reservationKeeper makes and ends the reservation that lets only one node stop at a time.
type reservationKeeper struct {
	*clusterView
	log *slog.Logger
	// endedReservation is the item number of the last reservation that this node has seen end.
	endedReservation atomic.Uint64
}

// reservation returns the reservation in this node's cluster map and the number of its item. It returns the zero
// reservation if this node has seen it end, even if that has not been stored.
func (s *reservationKeeper) reservation() (r control.Reservation, number uint64) {
	r, number = s.node.Map().Reservation()
	if number == s.endedReservation.Load() {
		return control.Reservation{}, number
	}
	return r, number
}

// canReserve reports whether the cluster has another node that a reservation could keep running.
func (s *reservationKeeper) canReserve() bool { return len(s.node.Map().Members) > 1 }

// addReservation adds the reservation to a status.
func (s *reservationKeeper) addReservation(status *api.Status) {
	status.CanReserve = s.canReserve()
	if r, _ := s.reservation(); r.Node != "" {
		status.Reservation = &api.Reservation{Node: r.Node, By: r.By, Until: api.Time{Time: r.Until}}
	}
}

// approveStop reserves the named member if check passes. check must apply api.Status.StopImpact to a new status. No other
// reservation can begin or end between the two steps (PROTOCOL 74). If none can be stored, check alone decides.
func (s *reservationKeeper) approveStop(ctx context.Context, name string, check func(context.Context, string) error) (stopApproval, error) {
	granted := stopApproval{node: name}
	if !s.canReserve() {
		return granted, check(ctx, name)
	}
	for range maxUpdateAttempts {
		s.hasCurrentMap(ctx) // with an outdated map, the update conflicts
		s.awaitHandover(ctx, name)
		previous, number := s.reservation()
		if err := check(ctx, name); err != nil {
			return granted, err
		}
		boot, err := s.node.FetchBoot(ctx, name)
		if err != nil {
			return granted, fmt.Errorf("%s is not responding: %w", name, err)
		}
		r := control.Reservation{Node: name, Boot: boot, By: actorName(ctx, ""), Until: s.node.Now().Add(api.ReservationLifetime)}
		err = s.node.StoreReservation(context.WithoutCancel(ctx), r, number) // the outcome is needed to withdraw it
		if errors.Is(err, control.ErrVersionConflict) {
			continue
		}
		if err != nil {
			granted.warnings = []string{fmt.Sprintf("%s could not be reserved, so make sure that no other node is stopped at the same time: %v", name, err)}
			return granted, check(ctx, name) // the failure may have taken a while
		}
		granted.reserved = true
		granted.renewed = previous.Node == name && previous.Boot == boot
		if s.hasCurrentMap(context.WithoutCancel(ctx)) {
			s.node.ConfirmMap(ctx) // so that the next status of any node shows it
		}
		return granted, nil
	}
	return granted, failedPreconditionf("cannot stop %s, because other requests keep changing the reservation; try again", name)
}

// withdrawApproval ends the reservation of a node that will not be stopped after all, unless it had one before.
func (s *reservationKeeper) withdrawApproval(ctx context.Context, granted stopApproval) {
	r, number := s.reservation()
	if granted.reserved && !granted.renewed && r.Node == granted.node {
		s.endReservation(context.WithoutCancel(ctx), r, number, "the request has failed")
	}
}

// awaitHandover waits up to handoverWait for the end of a reservation for another member than the named one, if that
// member has restarted. The caller may have seen it catch up a moment before this node does.
func (s *reservationKeeper) awaitHandover(ctx context.Context, name string) {
	r, number := s.reservation()
	if r.Node == "" || r.Node == name {
		return
	}
	if boot, err := s.node.FetchBoot(ctx, r.Node); err != nil || boot == r.Boot {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, handoverWait)
	defer cancel()
	for timeutil.Sleep(ctx, reservationPoll) {
		if current, currentNumber := s.reservation(); current.Node == "" || currentNumber != number {
			return
		}
	}
}

// watchReservations ends each reservation when it has served its purpose or expired, until ctx is done. Every node does
// this, because any of them may be down or run an older version.
func (s *reservationKeeper) watchReservations(ctx context.Context) {
	for ctx.Err() == nil {
		changed := s.node.MapChanged()
		r, number := s.node.Map().Reservation()
		if r.Node == "" {
			select {
			case <-changed:
			case <-ctx.Done():
			}
			continue
		}
		if reason := s.awaitEnd(ctx, r, number); reason != "" {
			s.endReservation(ctx, r, number, reason)
		}
	}
}

// awaitEnd returns why a reservation ends, or "" if it has been replaced or ctx is done. It measures the lifetime from its
// call, so that a wrong clock on any node neither shortens nor prolongs it.
func (s *reservationKeeper) awaitEnd(ctx context.Context, r control.Reservation, number uint64) (reason string) {
	seenAt := time.Now()
	goal := api.CatchUpGoal{}
	for timeutil.Sleep(ctx, reservationPoll) {
		m := s.node.Map()
		_, isMember := m.Member(r.Node)
		switch {
		case m.NewestItem(control.ReservationItem).Number != number:
			return ""
		case s.endedReservation.Load() == number:
			return "this node had already seen it end"
		case !isMember:
			return "the node has been removed"
		case time.Since(seenAt) >= api.ReservationLifetime:
			return "it has expired"
		case s.hasReturned(ctx, r, goal):
			return "the node has restarted and caught up"
		}
	}
	return ""
}

// hasReturned reports whether the reserved node runs as a later process whose replicas have caught up.
func (s *reservationKeeper) hasReturned(ctx context.Context, r control.Reservation, goal api.CatchUpGoal) bool {
	nodes := s.node.Nodes()
	i := slices.IndexFunc(nodes, func(n health.NodeStatus) bool { return n.Name == r.Node })
	if i < 0 {
		return false
	}
	holder := nodes[i]
	if holder.Boot == r.Boot || !holder.Alive || holder.Draining || len(holder.Stopped) > 0 {
		return false
	}
	if goal.ObserveNode(s.Replication(), r.Node) != "" {
		return false
	}
	// The last report may come from a process that preceded the reserved one.
	boot, err := s.node.FetchBoot(ctx, r.Node)
	return err == nil && boot == holder.Boot
}

// endReservation ends a reservation on this node, and tries to store that. Only the node that succeeds logs it.
func (s *reservationKeeper) endReservation(ctx context.Context, r control.Reservation, number uint64, reason string) {
	s.endedReservation.Store(number)
	if s.node.Restricted() {
		return
	}
	if s.node.StoreReservation(ctx, control.Reservation{}, number) == nil {
		s.log.Info("the reservation for a restart has ended", "member", r.Node, "reason", reason)
		s.hasCurrentMap(ctx)
	}
}
