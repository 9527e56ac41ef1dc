package delivery

import (
	"runtime"
	"testing"
	"testing/synctest"
	"weak"
)

// After a reload, nothing retains the initial rules, which include alias tables.
func TestReplacedRulesAreGarbageCollected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := open(t, nil)
		first := weak.Make(h.delivery.rules.Load().Router)
		h.rules(func(r *Rules) { r.Router = table(t, h.testNet, internet()) })
		for range 3 {
			runtime.GC()
		}
		if first.Value() != nil {
			t.Error("the initial routing table was not garbage collected")
		}
	})
}
