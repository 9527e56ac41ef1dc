package delivery

import (
	"fmt"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// allocatedByMailing sends a message to n recipients, of which 10% are rejected and 10% are deferred once, and returns the
// bytes that this allocates. The next hop is slow, so that DSNs wait and retries fall due over a long time.
func allocatedByMailing(t *testing.T, n int) (allocated uint64) {
	synctest.Test(t, func(t *testing.T) {
		h := open(t, func(o *Options) { o.Limits.Recipients = 20 })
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
		to := make([]string, n)
		for i := range to {
			to[i] = fmt.Sprintf("m%d@list.example", i)
		}
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		h.submit(nil, to...)
		h.waitEmpty()
		runtime.ReadMemStats(&after)
		allocated = after.TotalAlloc - before.TotalAlloc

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

func TestCostOfMailingWithFailuresIsLinear(t *testing.T) {
	small := allocatedByMailing(t, 2000)
	large := allocatedByMailing(t, 8000)
	t.Logf("%d MB and %d MB", small>>20, large>>20)
	if large > 6*small {
		t.Errorf("four times the recipients allocate %.1f times as much, want at most 6", float64(large)/float64(small))
	}
}
