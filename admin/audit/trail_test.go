package audit

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"quorumta/test/sim"
)

var one, three = []string{"n1"}, []string{"n1", "n2", "n3"}

// A reader that changes nodes while leaders fail gets every record once, with consecutive numbers.
func TestFollowingIsGaplessAcrossFailovers(t *testing.T) {
	inCluster(t, three, func(t *testing.T, c *testCluster) {
		var f follower
		made := 0
		write := func(rounds int) {
			for range rounds {
				for _, n := range c.nodes {
					n.Submit(Record{By: "lena", Action: "reload", Reason: fmt.Sprint(made)})
					made++
				}
				time.Sleep(250 * time.Millisecond)
				f.catchUp(t, c.nodes[made/3%3])
			}
		}
		for range 3 {
			write(4)
			old := c.leader()
			// The delay leaves records in flight when the leader is cut off.
			c.net.Delay(old.name, func(sim.Sent) time.Duration { return 200 * time.Millisecond })
			write(2)
			c.isolate(old)
			write(20)
			if c.leader() == old {
				t.Fatal("the isolated node is still the leader")
			}
			c.net.Heal()
			c.awaitReplication()
		}
		f.catchUp(t, c.leader())
		seen := map[string]bool{}
		for i, r := range f.records {
			if r.Number != uint64(i+1) || r.Gap != 0 || seen[r.Reason] {
				t.Fatalf("record %d is %+v, want the next number and a new request", i+1, r)
			}
			seen[r.Reason] = true
		}
		if all, missing := c.nodes[0].list(); len(seen) != made || len(all) != made || missing != "" {
			t.Errorf("followed %d records and listed %d (%s), want %d", len(seen), len(all), missing, made)
		}
		if _, _, err := c.leader().RecordsAfter(t.Context(), Cursor{epoch: 1, number: 1}); !errors.Is(err, ErrForeignCursor) {
			t.Errorf("After(another cluster's cursor) = %v, want ErrForeignCursor", err)
		}
	})
}

// Without quorum, records are listed on their node, survive its crash, and are numbered once when it returns.
func TestRecordsAreReplicatedLater(t *testing.T) {
	inCluster(t, three, func(t *testing.T, c *testCluster) {
		n := c.nodes[0]
		n.Add(t.Context(), Record{By: "ann", Action: "reload"})
		c.awaitReplication()
		time.Sleep(time.Second)
		c.isolate(n)
		time.Sleep(10 * time.Second)
		n.Submit(Record{Class: Login, By: "lena", Action: "login"})
		time.Sleep(time.Millisecond)
		n.Submit(Record{Class: Read, By: "lena", Action: "search"})
		if all, missing := n.list(); len(all) != 3 || all[0].Number != 1 || all[2].Number != 0 || all[2].Action != "search" || missing == "" {
			t.Fatalf("without quorum, the node lists %+v (%q), want a numbered record, two others and a warning", all, missing)
		}
		atCrash, err := os.ReadFile(n.file)
		if err != nil {
			t.Fatal(err)
		}
		// The second restart finds records that have been replicated already.
		for range 2 {
			n.stopTrail()
			if err := os.WriteFile(n.file, atCrash, 0o600); err != nil {
				t.Fatal(err)
			}
			c.startTrail(n)
			c.net.Heal()
			c.awaitReplication()
		}
		var f follower
		if f.catchUp(t, c.leader()); len(f.records) != 3 || f.records[1].Class != Login || f.records[2].Node != "n1" || n.hasRecentLoss() {
			t.Errorf("the log has %+v, want each record once and no loss", f.records)
		}
	})
}

func TestSimilarRequestsAreGrouped(t *testing.T) {
	inCluster(t, one, func(t *testing.T, c *testCluster) {
		n := c.nodes[0]
		n.outbox.saveMu.Lock()
		n.outbox.path = "" // thousands of syncs would be slow
		n.outbox.saveMu.Unlock()
		for i := range 2500 {
			time.Sleep(time.Millisecond)
			n.Submit(Record{Class: Mail, By: "lena", Action: "queue hold", Affected: []string{fmt.Sprint("m", i)}, Count: 1})
			n.Submit(Record{Class: Read, By: "lena", Action: "queue show", Affected: []string{"m1"}, Count: 1})
			n.Submit(NewDenialRecord(Record{Action: "queue remove", Arguments: fmt.Sprint(i)}, "eve", "operator"))
			n.SubmitOnce(Record{Class: Login, By: "token bot", Action: "connect"})
		}
		n.Submit(Record{Class: Read, By: "ann", Action: "queue show", Affected: []string{"m1"}, Count: 1})
		time.Sleep(time.Second)
		var early follower
		if early.catchUp(t, n); len(early.records) != 7 {
			t.Errorf("%d records are numbered at once, want the first of five groups and two full ones", len(early.records))
		}
		n.stopTrail() // which ends the groups
		var f follower
		f.catchUp(t, n)
		counts, repeats, held, total := map[Class]int{}, map[Class]int{}, map[string]bool{}, 0
		for _, r := range f.records {
			counts[r.Class]++
			if repeats[r.Class] += r.Repeats; r.Class == Mail {
				total += r.Count
				for _, id := range r.Affected {
					held[id] = true
				}
			}
		}
		if got := fmt.Sprint(counts, repeats[Read], repeats[Denied], len(held), total); got != "map[denied:2 login:1 mail:4 read:3] 2499 2499 2500 2500" {
			t.Errorf("records by class, repeated reads and denials, listed and counted messages = %s", got)
		}
	})
}

// A full class loses only its own records, and every node reports that. Expiry is not a loss.
func TestRetention(t *testing.T) {
	inCluster(t, three, func(t *testing.T, c *testCluster) {
		c.retention.Store(&Retention{Period: 5 * time.Minute, ClassBytes: 20_000})
		n := c.nodes[0]
		n.Add(t.Context(), Record{By: "lena", Action: "cluster token"})
		var f follower
		f.catchUp(t, n)
		for i := range 50 {
			n.Submit(Record{Class: Read, By: "eve", Action: "search", Arguments: fmt.Sprint(i, strings.Repeat("x", 800))})
		}
		c.await("every node to report the loss", func() bool {
			return !slices.ContainsFunc(c.nodes, func(n *testNode) bool { return !n.hasRecentLoss() })
		})
		time.Sleep(2 * maintenanceInterval)
		reads, _ := n.list(Read)
		others, _ := n.list(Admin, Loss)
		lost, gaps := 0, uint64(0)
		for _, r := range others[1:] {
			lost += r.Count
		}
		f.catchUp(t, n)
		for _, r := range f.records {
			gaps += r.Gap
		}
		if others[0].By != "lena" || len(reads) > 20 || len(reads)+lost != 50 || gaps != uint64(lost) {
			t.Fatalf("%d reads remain, with gaps of %d and the other records %+v; want lena's, and every missing read counted", len(reads), gaps, others)
		}
		c.retention.Store(&Retention{Period: time.Second, ClassBytes: 20_000})
		c.await("all records to expire", func() bool { all, _ := n.list(); return len(all) == 0 })
	})
}

func TestLossesBeforeReplicationAreRecorded(t *testing.T) {
	inCluster(t, one, func(t *testing.T, c *testCluster) {
		n := c.nodes[0]
		n.stopTrail()
		if err := os.WriteFile(n.file, []byte(`{"id":1,"class":"login","at":"1999-12-31T23:59:59Z","by":"ann"}`+"\n"+`{"id":2,"cla`), 0o600); err != nil {
			t.Fatal(err)
		}
		c.startTrail(n)
		c.awaitReplication()
		if all, _ := n.list(); len(all) != 2 || all[0].By != "ann" || all[1].Class != Loss || all[1].Count != 1 || !n.hasRecentLoss() {
			t.Errorf("after a torn write, the log has %+v, want the intact record and a reported loss", all)
		}
	})
	o := newOutbox("")
	for i := range maxPending + 3 {
		o.add(Record{Class: FailedLogin, By: fmt.Sprint(i)})
	}
	o.add(Record{Class: Admin, By: "lena"})
	if rest := o.records()[maxPending:]; len(rest) != 2 || rest[0].Class != Loss || rest[0].Count != 3 || rest[1].By != "lena" {
		t.Errorf("a full outbox ends with %+v, want a loss of 3 and the record of another class", rest)
	}
}

// Records from before format version 11 are moved from the shared entries to the log.
func TestRecordsOfOlderVersionsAreMoved(t *testing.T) {
	inCluster(t, three, func(t *testing.T, c *testCluster) {
		n, other := c.nodes[0], c.nodes[1]
		if err := n.queue.SetEntry(t.Context(), "audit/mail/0946684700000-ABCD2345", `{"at":"1999-12-31T23:58:20Z","node":"n9","by":"ann","what":"queue hold"}`,
			time.Time{}); err != nil {
			t.Fatal(err)
		}
		c.await("the record on another node", func() bool { all, _ := other.list(); return len(all) == 1 })
		c.await("the entries to be deleted", func() bool { return len(other.queue.ListEntries("audit/")) == 0 })
		if all, _ := other.list(); len(all) != 1 || all[0].Number != 1 || all[0].Class != Mail || all[0].By != "ann" {
			t.Errorf("the log has %+v, want the record, numbered", all)
		}
	})
}

// The leader collects the records of a witness, which sends none itself, and attributes them to it.
func TestRecordsOfAWitnessAreCollected(t *testing.T) {
	inCluster(t, one, func(t *testing.T, c *testCluster) {
		n := c.nodes[0]
		witness := New(Options{Node: "n1", Queue: n.queue})
		for range maxBatch + 1 {
			witness.Submit(Record{By: "lena", Action: "reload"})
		}
		leader := New(Options{
			Queue: n.queue, Witnesses: func() []string { return []string{"w"} },
			Call: func(ctx context.Context, _, method string, request []byte) ([]byte, error) {
				return witness.Handlers()[method](ctx, "n1", request)
			},
		})
		c.await("the witness to have no waiting records", func() bool { leader.maintain(t.Context()); return len(witness.outbox.records()) == 0 })
		if all, _ := n.list(); len(all) != maxBatch+1 || all[0].Node != "w" {
			t.Errorf("the log has %+v, want %d records of the witness", all, maxBatch+1)
		}
	})
}
