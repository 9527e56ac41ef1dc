package health

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"go.opentelemetry.io/otel/metric/noop"
)

func TestFindDivergedRequiresMajority(t *testing.T) {
	for _, c := range []struct {
		name         string
		chains       string // one letter per replica; '-' means no response
		diverged     []string
		inconclusive bool
	}{
		{"all equal", "aaa", nil, false},
		{"one is wrong", "aba", []string{"2"}, false},
		{"two of three answer and differ", "ab-", nil, true},
		{"two of three answer and agree", "aa-", nil, false},
		{"all differ", "abc", nil, true},
		{"three of five agree", "aabac", []string{"3", "5"}, false},
		{"no majority of five", "aabbc", nil, true},
		{"a majority of those that answer is none", "aab--", nil, true},
		{"two voters differ", "ab", nil, true},
	} {
		var d ShardDigest
		for i, chain := range c.chains {
			r := ReplicaDigest{Node: string(rune('1' + i)), Applied: 7, Chain: string(chain)}
			if chain == '-' {
				r = ReplicaDigest{Node: r.Node, Error: "down"}
			}
			d.Replicas = append(d.Replicas, r)
		}
		diverged, inconclusive := d.findDiverged()
		slices.Sort(diverged)
		if !slices.Equal(diverged, c.diverged) || inconclusive != c.inconclusive {
			t.Errorf("%s: findDiverged() = %v, %v, want %v, %v", c.name, diverged, inconclusive, c.diverged, c.inconclusive)
		}
	}
}

// fake implements Replicas with a fixed applied index.
type fake struct {
	checkpoint func() []byte
	at         func(ctx context.Context, checkpoint []byte) (ReplicaDigest, error)
	applied    uint64
}

func (f fake) Checkpoint(context.Context, uint16, [16]byte, bool) ([]byte, error) {
	return f.checkpoint(), nil
}
func (f fake) DigestAt(ctx context.Context, _ uint16, checkpoint []byte) (ReplicaDigest, error) {
	return f.at(ctx, checkpoint)
}
func (f fake) Applied(uint16) uint64 { return f.applied }
func (f fake) Stop(uint16, error)    {}

// A replica that a snapshot has carried past the checkpoint reports that, and another checkpoint is proposed.
func TestPassedCheckpointIsRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		proposed := 0
		var behind *Comparer
		options := ComparerOptions{
			Self: "n1",
			Voters: func(uint16) []ComparedVoter {
				return []ComparedVoter{{Node: "n1"}, {Node: "n2"}, {Node: "n3", Replaced: true}}
			},
			Replicas: fake{
				checkpoint: func() []byte {
					proposed++
					return []byte{byte(proposed)}
				},
				at: func(_ context.Context, checkpoint []byte) (ReplicaDigest, error) {
					return ReplicaDigest{Applied: uint64(checkpoint[0]), Chain: "a"}, nil
				},
				applied: 9,
			},
			Call: func(ctx context.Context, _, _ string, body []byte) ([]byte, error) {
				var request CheckpointRequest
				if err := json.Unmarshal(body, &request); err != nil {
					return nil, err
				}
				found, err := behind.DigestAt(ctx, request)
				if err != nil {
					return nil, err
				}
				return json.Marshal(found)
			},
			Log: slog.New(slog.DiscardHandler), Meter: noop.Meter{},
		}
		leader, err := NewComparer(options)
		if err != nil {
			t.Fatal(err)
		}
		options.Replicas = fake{applied: 9, at: func(ctx context.Context, checkpoint []byte) (ReplicaDigest, error) {
			if checkpoint[0] == 1 {
				<-ctx.Done()
				return ReplicaDigest{}, ctx.Err()
			}
			return ReplicaDigest{Applied: uint64(checkpoint[0]), Chain: "a"}, nil
		}}
		if behind, err = NewComparer(options); err != nil {
			t.Fatal(err)
		}
		start := time.Now()
		d, err := leader.Compare(t.Context(), CompareRequest{Shard: 1})
		if err != nil || proposed != 2 || d.Differs() || d.Replicas[1].Error != "" || d.Replicas[1].Applied != 2 {
			t.Errorf("after %d checkpoints, Compare() = %+v, %v, want equal digests at the second", proposed, d, err)
		}
		if d.Replicas[2].Error == "" {
			t.Error("the replica of a replaced incarnation has no error, want it to be skipped")
		}
		if elapsed := time.Since(start); elapsed > 5*time.Second {
			t.Errorf("Compare() took %v, want at most 5s", elapsed)
		}
	})
}

// The wait for a replica that never reaches the checkpoint times out.
func TestAtTimesOutForStalledReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, err := NewComparer(ComparerOptions{
			Replicas: fake{applied: 3, at: func(ctx context.Context, _ []byte) (ReplicaDigest, error) {
				<-ctx.Done()
				return ReplicaDigest{}, ctx.Err()
			}},
			Log: slog.New(slog.DiscardHandler), Meter: noop.Meter{},
		})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := c.DigestAt(t.Context(), CheckpointRequest{Shard: 1, Index: 4}); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("At() = %v, want DeadlineExceeded", err)
		}
	})
}
