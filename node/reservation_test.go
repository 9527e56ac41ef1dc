package node

import (
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/admin"
	"quorumta/admin/api"
	"quorumta/cluster/control"
)

// operatorOn returns a client of the named node's admin API.
func (s *stage) operatorOn(name string) *api.Client {
	synctest.Wait()
	return s.nodes[name].admin.ClientFor("ann", api.Permissions{Role: string(control.RoleOperator)})
}

// reservedNode returns the node that is reserved according to another one, or "".
func (s *stage) reservedNode(observer string) string {
	status, err := s.operatorOn(observer).Call(s.t.Context(), api.ProcClusterStatus, struct{}{})
	s.must(err)
	if status.Reservation == nil {
		return ""
	}
	return status.Reservation.Node
}

// mustReserve has a node reserve itself.
func (s *stage) mustReserve(name string) {
	s.t.Helper()
	if done, err := s.operatorOn(name).Change(s.t.Context(), api.ProcClusterReserve, api.ReserveRequest{Node: name}); err != nil || done.Changed != 1 {
		s.t.Fatalf("Reserve(%s) = %+v, %v, want a reservation", name, done, err)
	}
}

// expectHolder checks that a node can be neither reserved nor drained, because of the holder's reservation.
func (s *stage) expectHolder(holder, name string) {
	s.t.Helper()
	client := s.operatorOn(name)
	_, reserveErr := client.Change(s.t.Context(), api.ProcClusterReserve, api.ReserveRequest{Node: name})
	_, drainErr := client.Change(s.t.Context(), api.ProcClusterDrain, api.DrainRequest{Node: name})
	for _, err := range []error{reserveErr, drainErr} {
		if !errors.Is(err, api.ErrRefused) || !strings.Contains(err.Error(), holder+" is reserved for a restart by ann") {
			s.t.Fatalf("stopping %s: %v, want a refusal that names %s", name, err, holder)
		}
	}
}

// reserveAllAtOnce has all nodes reserve themselves concurrently, and returns the only one that succeeds.
func (s *stage) reserveAllAtOnce() (holder string, others []string) {
	var holders []string
	var requests sync.WaitGroup
	clients := map[string]*api.Client{}
	for name := range stageHosts {
		clients[name] = s.operatorOn(name)
	}
	for name, client := range clients {
		requests.Go(func() {
			_, err := client.Change(s.t.Context(), api.ProcClusterReserve, api.ReserveRequest{Node: name})
			s.locked(func() {
				if err == nil {
					holders = append(holders, name)
				} else if errors.Is(err, api.ErrRefused) {
					others = append(others, name)
				}
			})
		})
	}
	requests.Wait()
	if len(holders) != 1 || len(others) != 2 {
		s.t.Fatalf("approved %v and refused %v, want one approval and two refusals", holders, others)
	}
	return holders[0], others
}

// PROTOCOL 74.
func TestReservationLastsUntilItsNodeHasCaughtUp(t *testing.T) {
	onStage(t, func(s *stage) {
		ctx := s.t.Context()
		holder, others := s.reserveAllAtOnce()
		time.Sleep(20 * time.Second) // it is up to date, but has not restarted
		s.expectHolder(holder, others[0])

		if _, err := s.operatorOn(others[0]).Change(ctx, api.ProcClusterDrain, api.DrainRequest{Node: holder}); err != nil {
			s.t.Fatal(err)
		}
		time.Sleep(30 * time.Second)
		s.expectHolder(holder, others[0])

		for _, other := range others {
			s.network.Partition(holder, other)
		}
		s.start(holder)
		time.Sleep(20 * time.Second)
		for name := range stageHosts {
			if got := s.reservedNode(name); got != holder {
				s.t.Fatalf("before %s has caught up, %s shows a reservation for %q", holder, name, got)
			}
		}
		s.network.Heal()
		time.Sleep(20 * time.Second)
		if r, _ := s.nodes[holder].cluster.Map().Reservation(); r.Node != "" {
			s.t.Fatalf("after %s has caught up, the stored reservation is %+v", holder, r)
		}

		s.mustReserve(others[0])
		page, err := s.operatorOn(holder).Call(ctx, api.ProcAuditList, api.AuditRequest{Query: others[0]})
		s.must(err)
		wording := admin.AuditWording()
		if !slices.ContainsFunc(page.Records, func(r api.AuditRecord) bool { return wording.PastTense(&r) == "Reserved a restart of" && r.By == "ann" }) {
			s.t.Errorf("the audit log lacks the reservation: %+v", page.Records)
		}
		_, err = s.operatorOn(holder).Change(ctx, api.ProcClusterDrain, api.DrainRequest{Node: holder, Force: true})
		s.must(err)
		if got := s.reservedNode(others[1]); got != others[0] {
			s.t.Errorf("after a forced drain, %q is reserved, want %s", got, others[0])
		}
	})
}
