package oauth

import (
	"context"
	"encoding/json"
	"errors"
	"path/filepath"
	"time"

	"quorumta/delivery/egress"
	"quorumta/node/pki"
)

// isLastNode reports whether this node delivers mail that it has accepted in survival mode, without a quorum.
func (c *client) isLastNode() bool { return c.o.IsLastNode != nil && c.o.IsLastNode() }

// renewAlone is step for the last node, which needs no lease. Its result is staged like any other, so the cluster gets
// the newest refresh token when it returns. clusterErr is the error from reading the cluster's record.
func (c *client) renewAlone(ctx context.Context, credentials *egress.OAuthCredentials, clusterErr error) (wait time.Duration, err error) {
	r, err := c.store.newestLocal(clusterErr)
	if err != nil && c.settings.Grant == egress.GrantRefreshToken { // a token that was replaced can revoke its successor
		return pollInterval, err
	}
	s, _ := c.currentStatus()
	r.Lease = lease{}
	r.Rejected = r.Rejected || (s.rejectedSerial != 0 && s.rejectedSerial == r.Serial)
	if c.untilDue(&r, s.retry) <= 0 {
		r = c.requestToken(ctx, credentials, r)
		c.store.stageResult(r)
		c.store.seenAt = time.Now()
	}
	c.updateStatus(func(s *status) {
		s.tokenRecord = r
		s.store = c.store.name
		s.retry = false
	})
	return pollInterval, nil
}

// newestLocal returns the newest record that this node has. A replica loses its latest changes in a crash, so if it
// could not be read, the result comes from the copy.
func (s *recordStore) newestLocal(clusterErr error) (tokenRecord, error) {
	if clusterErr != nil {
		var copied tokenRecord
		text, err := pki.ReadSecretFile(s.o.Cluster.Keys(), s.copyPath())
		if err == nil {
			err = json.Unmarshal(text, &copied)
		}
		if err != nil && s.unsaved == nil {
			return s.committed, errors.Join(clusterErr, err)
		}
		if copied.Serial > s.committed.Serial {
			s.committed = copied
			s.seenAt = time.Now()
		}
	}
	if s.unsaved != nil && s.unsaved.Serial >= s.committed.Serial {
		return *s.unsaved, nil
	}
	return s.committed, nil
}

// copyPath returns the local file with a copy of the cluster's record.
func (s *recordStore) copyPath() string { return filepath.Join(s.o.CopyDir, s.name+".json") }

// updateCopy saves the cluster's record for newestLocal, if it has new tokens.
func (s *recordStore) updateCopy() {
	if s.o.CopyDir == "" || s.committed.Serial == s.copiedSerial {
		return
	}
	s.copiedSerial = s.committed.Serial
	text, err := json.Marshal(s.committed)
	if err == nil {
		err = pki.WriteSecretFile(s.o.Cluster.Keys(), s.copyPath(), text)
	}
	if err != nil {
		s.o.Log.Warn("failed to save a copy of an OAuth token; after a crash, survival mode may be unable to renew it", "error", err)
	}
}
