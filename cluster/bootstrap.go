package cluster

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"quorumta/cluster/control"
	"quorumta/cluster/wire"
	"quorumta/internal/rpc"
)

const (
	// methodBootstrap is the name of the RPC that Status serves.
	methodBootstrap rpc.Method[struct{}, bootstrapStatus] = "cluster.bootstrap"
	// bootstrapRoundTimeout limits one round of RPCs.
	bootstrapRoundTimeout = 2 * time.Second
)

// bootstrapOptions configure a bootstrapAgreement.
type bootstrapOptions struct {
	// Self returns this node as a member.
	Self func() control.Member
	// Initial names all initial members. It is empty if this node does not bootstrap.
	Initial []string
	// Absent names the initial members that the operator has chosen not to wait for.
	Absent []string
	// Addresses maps member names to cluster addresses.
	Addresses map[string]string
	// Replication and Shards are passed to control.Bootstrap.
	Replication, Shards int
	// Restore returns this directory's restore ID, if it has one, and the agreed list.
	Restore func() (id, list string)
	// Map returns the newest map that this node has.
	Map  func() control.Map
	Call rpc.Transport
	// CheckPeerVersion, if set, returns an error if a member that supports this format version is too old.
	CheckPeerVersion func(name string, level int) error
}

// bootstrapStatus is one member's response to a poll.
type bootstrapStatus struct {
	Member    control.Member `json:"member"`
	RestoreID string         `json:"restore_id,omitempty"`
	// Map is set if the member belongs to a cluster already.
	Map *control.Map `json:"map,omitempty"`
	// List identifies the first map that the member would use. It is empty until the member has
	// heard from all the others. With Map, it is the agreed list of a restored cluster.
	List   string   `json:"list,omitempty"`
	Absent []string `json:"absent,omitempty"`
}

// bootstrapAgreement is one node's part in the bootstrap. Status is safe for concurrent use; RunRound is called
// from one goroutine.
//
// Every empty data directory has its own random incarnation, so the members must learn each other's before they can
// write a Raft configuration. Each member polls all the others. It bootstraps only when all of them report the same
// list of incarnations, and adopts the map of any member that has one. A quorum would not be enough: a wiped node
// and a node that never saw it form a quorum too.
//
// Two different first maps are impossible. A list changes only when a member is replaced by a new incarnation, never
// back again, and a member that has bootstrapped reports its map instead of a list.
//
// A cluster that is restored from a backup has its map and incarnations in advance. Its members agree in the same
// way on a list of restore IDs, and keep it. A directory that is not on the list was restored again later, and must
// not start.
type bootstrapAgreement struct {
	o bootstrapOptions

	mu     sync.Mutex // guards list and absent
	list   string
	absent []string
}

// newBootstrapAgreement returns a bootstrapAgreement that has not heard from any other member.
func newBootstrapAgreement(o bootstrapOptions) *bootstrapAgreement {
	return &bootstrapAgreement{o: o, absent: slices.Clone(o.Absent)}
}

// Status responds to another member's poll.
func (a *bootstrapAgreement) Status(context.Context, struct{}) (bootstrapStatus, error) {
	m := a.o.Map() // first: the agreed list is recorded before the map is set
	id, agreed := a.o.Restore()
	s := bootstrapStatus{Member: a.o.Self(), RestoreID: id}
	switch {
	case m.IsCurrentIncarnation(s.Member.RaftID()):
		s.Map = &m
		s.List = agreed
	case len(m.Members) == 0:
		a.mu.Lock()
		defer a.mu.Unlock()
		s.List = a.list
		s.Absent = a.absent
	}
	return s, nil
}

// bootstrapResult is the outcome of a successful round.
type bootstrapResult struct {
	// Map is the map of the existing cluster, or the agreed first map of a new one.
	Map control.Map
	// List is the agreed list.
	List string
}

// Includes reports whether the restored directory took part in the agreement.
func (r bootstrapResult) Includes(restoreID string) bool {
	return strings.Contains(r.List, ":"+restoreID+" ")
}

// RunRound polls the other initial members once. Its error says what the node is waiting for.
func (a *bootstrapAgreement) RunRound(ctx context.Context) (bootstrapResult, error) {
	self := a.o.Self()
	restoreID, _ := a.o.Restore()
	statuses, failures := a.poll(ctx, self.Name)
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(statuses)) {
		s := statuses[name]
		if a.o.CheckPeerVersion != nil {
			if err := a.o.CheckPeerVersion(name, s.Member.MaxFormatVersion); err != nil {
				return bootstrapResult{}, err
			}
		}
		if s.Map != nil {
			return bootstrapResult{*s.Map, s.List}, nil
		}
		a.absent = slices.Compact(slices.Sorted(slices.Values(slices.Concat(a.absent, s.Absent))))
	}
	for _, name := range a.absent {
		delete(statuses, name)
		delete(failures, name)
	}
	if 2*len(a.absent) >= len(a.o.Initial) {
		return bootstrapResult{}, fmt.Errorf("cannot bootstrap without %s: a majority of the initial members is required", strings.Join(a.absent, ", "))
	}
	if len(failures) > 0 {
		return bootstrapResult{}, explainPollFailures(failures)
	}
	statuses[self.Name] = bootstrapStatus{Member: self, RestoreID: restoreID}
	members := a.members(statuses, self.MaxFormatVersion)
	a.list = memberListFingerprint(members, statuses)
	for name, s := range statuses {
		if name != self.Name && s.List != a.list {
			return bootstrapResult{}, errors.New("waiting for the other initial members to reach each other")
		}
	}
	return bootstrapResult{control.Bootstrap(members, a.o.Replication, a.o.Shards), a.list}, nil
}

// poll calls all other initial members concurrently. Absent ones are included, because they may
// belong to an existing cluster.
func (a *bootstrapAgreement) poll(ctx context.Context, self string) (map[string]bootstrapStatus, map[string]error) {
	others := slices.DeleteFunc(slices.Clone(a.o.Initial), func(name string) bool { return name == self })
	results := methodBootstrap.CallAll(ctx, a.o.Call, others, bootstrapRoundTimeout, struct{}{})
	failures := map[string]error{}
	for _, r := range results {
		if r.Err != nil {
			failures[r.Node] = r.Err
		}
	}
	return rpc.Responses(results), failures
}

// members returns the initial members in order of name, with placeholders for the absent ones.
func (a *bootstrapAgreement) members(statuses map[string]bootstrapStatus, formatVersion int) (members []control.Member) {
	for _, s := range statuses {
		formatVersion = min(formatVersion, s.Member.MaxFormatVersion)
	}
	for _, name := range slices.Sorted(slices.Values(a.o.Initial)) {
		s, present := statuses[name]
		if !present || slices.Contains(a.absent, name) {
			s.Member = control.Member{Name: name, Incarnation: control.PlaceholderIncarnation, Address: a.o.Addresses[name], MaxFormatVersion: formatVersion}
		}
		members = append(members, s.Member)
	}
	return members
}

// memberListFingerprint returns everything about the members that all first maps must have in common.
func memberListFingerprint(members []control.Member, statuses map[string]bootstrapStatus) string {
	var b strings.Builder
	for _, x := range members {
		fmt.Fprintf(&b, "%s:%d:%s ", x.RaftID(), x.MaxFormatVersion, statuses[x.Name].RestoreID)
	}
	return b.String()
}

// explainPollFailures turns failed polls into advice for the operator.
func explainPollFailures(failures map[string]error) error {
	var reasons []error
	var unresponsive []string
	for _, name := range slices.Sorted(maps.Keys(failures)) {
		switch err := failures[name]; {
		case errors.Is(err, wire.ErrNotMember):
			reasons = append(reasons, bootstrapRejectedError(name))
		default:
			unresponsive = append(unresponsive, name)
		}
	}
	if len(unresponsive) > 0 {
		reasons = append(reasons, fmt.Errorf("waiting for %s: this node has a new data directory, so it must reach either an existing cluster or all initial members of a new cluster. "+
			"If this cluster has never run, you can start it without a missing member: run quorumta cluster bootstrap --without NODE", strings.Join(unresponsive, ", ")))
	}
	return errors.Join(reasons...)
}

// bootstrapRejectedError returns the error for a member that does not accept this node's RPCs.
func bootstrapRejectedError(member string) error {
	return fmt.Errorf("%s rejects this node: either the two nodes belong to different clusters, or this node was removed or replaced. "+
		"If that persists, run quorumta cluster rejoin with a join token (quorumta cluster token)", member)
}
