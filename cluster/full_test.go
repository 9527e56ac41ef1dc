package cluster_test

import (
	"fmt"
	"testing"
	"time"

	"quorumta/cluster"
	"quorumta/test/sim"
)

// A partitioned node whose disk is completely full, including its reserve, waits for space and then rejoins.
func TestNodeWithCompletelyFullDiskWaitsForSpace(t *testing.T) {
	stalls.InSubprocess(t, func() { testCompletelyFullDisk(t) })
}

func testCompletelyFullDisk(t *testing.T) {
	disks := map[string]*sim.Disk{}
	tune := func(name string, o *cluster.Options) {
		disks[name] = stalls.NewDisk()
		o.FS, o.MinFreeBytes = disks[name], 1<<20
	}
	inTunedWorld(t, 3, 1, tune, func(w *world) {
		defer func() { disks["n1"].RemoveSpaceLimit(); time.Sleep(time.Second) }()
		w.within(30*time.Second, "n1 leads", func() bool { return w.leader(1) == "n1" })
		w.put(1, "a=1")
		w.net.Partition("n1", "n2")
		w.net.Partition("n1", "n3")
		for i := range 3 { // use up n1's reserve as well
			disks["n1"].LimitFreeSpace(0)
			go func() { _ = w.try("n1", 1, fmt.Sprintf("alone%d=1", i)) }()
			time.Sleep(time.Second)
		}
		disks["n1"].LimitFreeSpace(0)
		w.within(10*time.Second, "another leads", func() bool { return w.leader(1, "n1") != "" })
		w.put(1, "b=1")
		w.net.Heal() // n1 learns of the new term, which it must write
		time.Sleep(time.Minute)
		if err := w.fatal("n1"); err != nil {
			t.Fatalf("n1 failed with %v, want it to wait for space", err)
		}
		w.put(1, "c=1")
		disks["n1"].RemoveSpaceLimit()
		w.within(30*time.Second, "it catches up", func() bool {
			if err := w.fatal("n1"); err != nil {
				w.t.Fatalf("n1 failed with %v after space was freed, want it to catch up", err)
			}
			_, has := w.get("n1", 1, "c")
			return has
		})
		w.equal(1, w.names...)
	})
}
