package cluster

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"go.opentelemetry.io/otel/metric/noop"

	"quorumta/cluster/control"
	"quorumta/cluster/identity"
	"quorumta/cluster/wire"
	"quorumta/internal/rpc"
)

// surveyTimeout limits the wait of SurveyMembers for a response.
const surveyTimeout = 3 * time.Second

// SurveyOptions describes the stopped node in whose name SurveyMembers calls. The last two fields are optional.
type SurveyOptions struct {
	Identity *identity.Identity
	// Map is the node's stored cluster map, and Configured is its Options.Members.
	Map        control.Map
	Configured map[string]string
	TLS        *tls.Config
	Network    Network
	// MaxFormatVersion tells the members which binary the node has. They refuse it if they last saw one that is too old.
	MaxFormatVersion int
}

// MemberBinary describes the process that responds for a member.
type MemberBinary struct {
	Version          string `json:"version"`
	MaxFormatVersion int    `json:"level"`
	// Map is its cluster map, if it has one.
	Map control.Map `json:"map"`
	// IsWaiting is set in the first stage of an Upgrade.
	IsWaiting bool `json:"waiting"`
}

// Survey is what the members of a stopped node's cluster have responded. The names are sorted.
type Survey struct {
	// Running lists the members that run in that cluster, and Leaders those of them that lead a group.
	Running, Leaders []string
	// Recovered lists the members that have left that cluster by a recovery.
	Recovered []string
	// Binaries describes each member that has responded, by name.
	Binaries map[string]MemberBinary
}

// SurveyMembers calls each member of a stopped node's cluster at all of its known addresses. That includes the node's
// own name, since its files may be a copy. The calls change nothing on the members.
func SurveyMembers(ctx context.Context, o SurveyOptions) (Survey, error) {
	if o.Network == nil {
		o.Network = tcpNetwork{}
	}
	s := &surveyor{o: o, responses: map[string]surveyResponse{}, binaries: map[string]MemberBinary{}}
	var calls sync.WaitGroup
	for _, x := range o.Map.Members {
		known := []string{x.Address, o.Identity.Addresses()[x.RaftID()], o.Configured[x.Name]}
		slices.Sort(known)
		for _, address := range slices.Compact(known) {
			if address != "" {
				calls.Go(func() { s.call(ctx, x.Name, address) })
			}
		}
	}
	calls.Wait()
	out := Survey{Binaries: s.binaries}
	for _, name := range slices.Sorted(maps.Keys(s.responses)) {
		switch s.responses[name] {
		case surveyRecovered:
			out.Recovered = append(out.Recovered, name)
		case surveyLeading:
			out.Leaders = append(out.Leaders, name)
			out.Running = append(out.Running, name)
		case surveyRunning:
			out.Running = append(out.Running, name)
		}
	}
	return out, cmp.Or(s.err, ctx.Err())
}

// surveyResponse classifies a member. If it responds at several addresses, the highest value counts.
type surveyResponse int

const (
	surveyRunning surveyResponse = iota + 1
	surveyLeading
	surveyRecovered
)

// surveyor collects the responses of one survey.
type surveyor struct {
	o SurveyOptions

	mu        sync.Mutex // guards the rest
	responses map[string]surveyResponse
	binaries  map[string]MemberBinary
	err       error
}

// call pings a member at one address, and records its response. It accepts any certificate of the CA with the member's
// name, because the stored map may be out of date.
func (s *surveyor) call(ctx context.Context, name, address string) {
	port, err := wire.New(wire.Options{
		Self: s.o.Identity.RaftID(), Cluster: s.o.Identity.Cluster(), Members: map[string]string{name: address},
		TLS: s.o.TLS, Authorities: func() [][]byte { return s.o.Map.Authorities },
		OnRejected:  func(string, string) { s.record(name, surveyRunning) }, // the cluster has continued without this node
		OnRecovered: func(string) { s.record(name, surveyRecovered) },
		Network:     s.o.Network, Log: slog.New(slog.DiscardHandler), Meter: noop.Meter{},
	})
	if err != nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.err = err
		return
	}
	ctx, cancel := context.WithTimeout(ctx, surveyTimeout)
	var closing sync.WaitGroup
	defer closing.Wait()
	defer cancel()
	closing.Go(func() { _ = port.Run(ctx) }) // only closes the connections
	r, err := methodPing.Call(ctx, port.CallRemote, name, pingRequest{MaxFormatVersion: s.o.MaxFormatVersion})
	if errors.Is(err, rpc.ErrNoMethod) {
		if b, err := methodWaiting.Call(ctx, port.CallRemote, name, struct{}{}); err == nil {
			s.recordBinary(name, b)
		}
	}
	if err != nil {
		return
	}
	m, _ := methodMap.Call(ctx, port.CallRemote, name, struct{}{}) // the binary is known even without it
	s.recordBinary(name, MemberBinary{Version: r.Version, MaxFormatVersion: r.MaxFormatVersion, Map: m})
	if r.MapVersion == 0 { // the node is still waiting to become a member
		return
	}
	s.record(name, surveyRunning)
	for _, replica := range r.Shards {
		if replica.IsLeader {
			s.record(name, surveyLeading)
		}
	}
}

// record notes a member's response.
func (s *surveyor) record(name string, r surveyResponse) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.responses[name] = max(s.responses[name], r)
}

// recordBinary notes a member's binary.
func (s *surveyor) recordBinary(name string, b MemberBinary) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.binaries[name] = b
}
