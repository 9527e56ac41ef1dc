package fallback

import (
	"errors"
	"fmt"
	"time"
)

const (
	// storageInterval is how often the disk is tested while the cluster cannot commit.
	storageInterval = time.Second
	// storageGrace is how long those tests may fail or hang before CheckStorage reports it.
	storageGrace = 5 * time.Second
)

// CheckStorage returns an error if neither the cluster nor this queue has been able to store mail lately. Unlike Ready,
// it notices a disk that hangs. Clients are still admitted then, since their mail is stored if the disk recovers.
func (q *Queue) CheckStorage() error {
	q.mu.Lock()
	defer q.mu.Unlock()
	switch {
	case time.Since(q.storableAt) < storageGrace:
		return nil
	case q.storageErr != nil:
		return q.storageErr
	}
	return errors.New("the disk of the fallback queue is not responding")
}

// updateStorage tests whether mail can be stored, for CheckStorage.
func (q *Queue) updateStorage() {
	var err error
	if (q.o.Enabled() || q.IsSurviving()) && !q.o.Cluster.CanCommit(0) {
		err = q.testWrite()
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.storageErr = err
	if err == nil {
		q.storableAt = time.Now()
	}
}

// testWrite syncs a temporary file. A node without a quorum writes nothing else that would reveal a failed disk.
func (q *Queue) testWrite() error {
	if err := q.Ready(); err != nil {
		return err
	}
	path := q.snapshotPath() + unfinishedSuffix
	out, err := q.createFile(path)
	if err == nil {
		_, err = out.Write([]byte{0})
		err = errors.Join(err, out.Sync(), out.Close(), q.o.FS.Remove(path))
	}
	if err != nil {
		return fmt.Errorf("cannot write to the fallback queue: %w", err)
	}
	return nil
}
