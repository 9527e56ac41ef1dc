package cluster_test

import (
	"crypto/rand"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"quorumta/cluster"
	"quorumta/internal/testenv"
)

// randomText returns incompressible text of about the given size.
func randomText(size int) string {
	var text strings.Builder
	for text.Len() < size {
		text.WriteString(rand.Text())
	}
	return text.String()
}

// bulkBytes returns the size of the node's bulk files, including spare ones.
func (w *world) bulkBytes(name string) (total int64) {
	fs := w.nodes[name].fs
	names, _ := fs.List("data/bulk")
	for _, file := range names {
		if info, err := fs.Stat(fs.PathJoin("data/bulk", file)); err == nil {
			total += info.Size()
		}
	}
	return total
}

// logContains reports whether the text is in a file of the node's logs.
func (w *world) logContains(name, text string) bool {
	fs := w.nodes[name].fs
	for _, dir := range []string{"data/log", "data/bulk"} {
		names, _ := fs.List(dir)
		for _, file := range names {
			f, err := fs.Open(fs.PathJoin(dir, file))
			if err != nil {
				continue // removed in the meantime
			}
			data, _ := io.ReadAll(f)
			_ = f.Close()
			if strings.Contains(string(data), text) {
				return true
			}
		}
	}
	return false
}

// passThrough writes values of two sizes to a shard and overwrites them. It returns a text
// that both contained.
func (w *world) passThrough(shard cluster.ShardID) (marker string) {
	marker = rand.Text()
	for range 10 {
		w.put(shard, "mail="+marker+randomText(200_000))
		w.put(shard, "mail="+marker)
	}
	w.put(shard, "mail=")
	return marker
}

// awaitErased waits until the nodes have no bulk files and their logs do not contain the marker.
func (w *world) awaitErased(marker string, names ...string) {
	w.t.Helper()
	w.within(time.Minute, "the logs are erased", func() bool {
		time.Sleep(time.Second)
		return !slices.ContainsFunc(names, func(name string) bool { return w.bulkBytes(name) > 0 || w.logContains(name, marker) })
	})
}

// Space comes back while a replica is down, and the replica catches up from a snapshot.
func TestSpaceComesBackWithADeadReplica(t *testing.T) {
	inWorld(t, 3, 2, func(w *world) {
		w.within(time.Minute, "the format level is final", func() bool { return w.node("n1").Map().FormatVersion == newest })
		waiting := randomText(100_000)
		w.put(2, "waiting="+waiting)
		w.kill("n3")
		w.put(1, "missed=1")
		w.awaitErased(w.passThrough(1), "n1", "n2")
		w.start("n3")
		w.within(time.Minute, "n3 catches up", func() bool { _, has := w.get("n3", 1, "missed"); return has })
		w.awaitErased(w.passThrough(1), w.names...) // the snapshot's view pins nothing
		w.equal(1, w.names...)
		for _, name := range w.names {
			if got, _ := w.get(name, 2, "waiting"); got != waiting {
				w.t.Errorf("%s has %d bytes of the waiting value, want %d", name, len(got), len(waiting))
			}
		}
	})
}

// A shard that a poison entry has stopped does not pin the files of other shards.
func TestSpaceComesBackWithAStoppedShard(t *testing.T) {
	inWorld(t, 1, 2, func(w *world) {
		w.put(2, "waiting="+randomText(100_000))
		if err := w.try("n1", 2, "panic"); err == nil {
			w.t.Fatal("the poison entry was applied")
		}
		w.awaitErased(w.passThrough(1), "n1")
	})
}

// A witness retains what a replica is missing for as long as that replica is down, and
// nothing once all replicas have applied it (PROTOCOL 48).
func TestAWitnessRetainsOnlyWhatIsMissing(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	withWitness(t, nil, func(w *world) {
		w.awaitErased(w.passThrough(1), "n1", "n2", "w")
		first := w.leader(1)
		other := map[string]string{"n1": "n2", "n2": "n1"}[first]
		w.kill(other)
		acknowledged := randomText(100_000)
		w.put(1, "acknowledged="+acknowledged)
		marker := w.passThrough(1)
		w.awaitErased(marker, first)
		time.Sleep(2 * time.Minute)
		w.kill(first)
		w.start(other)
		w.leader(1)
		if got, _ := w.get(other, 1, "acknowledged"); got != acknowledged {
			w.t.Errorf("%s has %d bytes of the acknowledged value, want %d", other, len(got), len(acknowledged))
		}
		w.start(first)
		w.awaitErased(marker, "n1", "n2", "w")
	})
}

// A replica whose disk is too full for new entries still gets rid of mail that the others
// have delivered, and then catches up (PROTOCOL 31).
func TestPausedReplicaDropsDeliveredMail(t *testing.T) {
	tune := func(_ string, o *cluster.Options) { o.MinFreeBytes = 16 << 20 }
	inTunedWorld(t, 3, 1, tune, func(w *world) {
		for i := range 10 {
			w.put(1, fmt.Sprintf("mail%d=%s", i, randomText(500_000)))
		}
		w.equal(1, w.names...)
		full := w.names[slices.IndexFunc(w.names, func(name string) bool { return name != w.leader(1) })]
		w.nodes[full].fs.usage.Store(&vfs.DiskUsage{AvailBytes: 6 << 20})
		time.Sleep(2 * time.Second) // virtual time, until the others know
		for i := range 10 {
			w.put(1, fmt.Sprintf("mail%d=", i))
		}
		if mail, _ := w.get(full, 1, "mail9"); mail == "" {
			w.t.Fatal("the replica on the full disk applied the deletion, want it to be paused")
		}
		w.within(time.Minute, full+" has dropped the mail", func() bool {
			time.Sleep(time.Second)
			mail, has := w.get(full, 1, "mail9")
			return has && mail == ""
		})
	})
}
