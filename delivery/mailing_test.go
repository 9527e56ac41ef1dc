package delivery

import (
	"fmt"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/internal/testenv"
)

// sendMailing delivers a message to n recipients, and returns them and the bytes that this allocates.
func sendMailing(h *testNode, n int) (to []string, allocated uint64) {
	for i := range n {
		to = append(to, fmt.Sprintf("m%d@list.example", i))
	}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	h.submit(nil, to...)
	h.waitEmpty()
	runtime.ReadMemStats(&after)
	return to, after.TotalAlloc - before.TotalAlloc
}

// allocatedByMailing sends a message to n recipients, of which 10% are rejected and 10% are deferred once, and returns the
// bytes that this allocates. The next hop is slow, so that DSNs wait and retries fall due over a long time.
func allocatedByMailing(t *testing.T, n int) (allocated uint64) {
	synctest.Test(t, func(t *testing.T) {
		h := open(t, func(o *Options) { o.Limits.RecipientsPerTransaction = 20 })
		sender := h.remote("sender.example")
		hop := h.remote("list.example")
		start := time.Now()
		hop.reply = func(line string) string {
			switch {
			case line == ".":
				time.Sleep(time.Second)
			case strings.Contains(line, "7@"):
				return "550 5.1.1 no such user"
			case strings.Contains(line, "3@") && time.Since(start) < time.Minute:
				return "452 4.2.2 mailbox full"
			}
			return ""
		}
		var to []string
		to, allocated = sendMailing(h, n)

		reported := map[string]int{}
		for _, dsn := range sender.got() {
			for line := range strings.SplitSeq(dsn.content, "\r\n") {
				if address, ok := strings.CutPrefix(line, "Final-Recipient: rfc822; "); ok {
					reported[address]++
				}
			}
		}
		for _, address := range to {
			if got := reported[address]; got > 1 || (got == 1) != strings.Contains(address, "7@") {
				t.Fatalf("%s was reported %d times, want each rejected recipient once", address, got)
			}
		}
		if dsns := len(sender.got()); dsns > n/100 {
			t.Errorf("the sender received %d DSNs for %d transactions, want them merged", dsns, n/20)
		}
	})
	return allocated
}

// allocatedByDelegatedMailing is like allocatedByMailing for three nodes, of which the leader has 10% deferred.
func allocatedByDelegatedMailing(t *testing.T, n int) (allocated uint64) {
	synctest.Test(t, func(t *testing.T) {
		c := openReplicas(t, func(o *Options) { o.Limits.RecipientsPerTransaction = 20 })
		c.useSmarthost()
		c.leader.remote("hop.example").reply = func(line string) string {
			if line == "." {
				time.Sleep(100 * time.Millisecond)
			}
			if strings.Contains(line, "3@") {
				return "451 4.3.0 lookup failure"
			}
			return ""
		}
		_, allocated = sendMailing(c.leader, n)
		if got := c.received("hop.example"); got[1]+got[2] == 0 {
			t.Errorf("the nodes have made %v transactions, want some by the helpers", got)
		}
	})
	return allocated
}

func TestCostOfMailingWithFailuresIsLinear(t *testing.T) {
	testenv.SkipIfShort(t, "delivers to thousands of recipients")
	for name, measure := range map[string]func(*testing.T, int) uint64{"one node": allocatedByMailing, "helpers": allocatedByDelegatedMailing} {
		small := measure(t, 2000)
		large := measure(t, 8000)
		t.Logf("%s: %d MB and %d MB", name, small>>20, large>>20)
		if large > 5*small {
			t.Errorf("%s: four times the recipients allocate %.1f times as much, want at most 5", name, float64(large)/float64(small))
		}
	}
}
