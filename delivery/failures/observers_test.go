package failures

import (
	"testing"
	"testing/synctest"
	"time"

	"quorumta/mail"
	"quorumta/queue/event"
)

func TestHostFailureAppliesToOthersOnlyOnceConfirmed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		keys := []Key{HostKey("mx.example", "192.0.2.1:25")}
		tables := []*Table{New(Options{Name: "n1"}), New(Options{Name: "n2"}), New(Options{Name: "n3"})}
		failOn := func(node int, source string, want [3]bool) {
			t.Helper()
			tables[node].RecordFailure(source, keys[0], event.ErrorRefused, mail.Reply{})
			batch := tables[node].nextBatch()
			for i, table := range tables {
				table.merge(batch.Entries)
				if _, applies := table.CombinedFailure(source, keys); applies != want[i] {
					t.Errorf("the failure applies to n%d: %t", i+1, applies)
				}
			}
		}
		failOn(0, "", [3]bool{true, false, false})
		tables[0].SetNextRetry(keys, time.Now().Add(96*time.Hour), false)
		time.Sleep(96 * time.Hour)
		failOn(0, "", [3]bool{true, false, false})
		tables[0].SetNextRetry(keys, time.Now().Add(time.Hour), true)
		time.Sleep(time.Second)
		failOn(1, "", [3]bool{true, true, true})
		if f, _ := tables[2].CombinedFailure("", keys); time.Since(f.First) > 0 || f.PastCutoff {
			t.Errorf("the time for which only n1 has failed counts against the host: %+v", f)
		}
		time.Sleep(2 * observationTTL)
		failOn(0, "", [3]bool{true, false, false})
		time.Sleep(time.Second)
		failOn(0, "192.0.2.9", [3]bool{true, true, true})
	})
}
