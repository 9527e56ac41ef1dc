package admin

import (
	"context"
	"fmt"

	"quorumta/admin/api"
	"quorumta/internal/encryption"
)

// encryptionStatus returns the status of the encryption keys, or nil if no node has any and encryption is off.
func (s *clusterView) encryptionStatus() *api.Encryption {
	e := s.node.Encryption()
	if e.Active == 0 && e.Next == 0 {
		return nil
	}
	out := &api.Encryption{
		Active: formatKeyID(e.Active), Pending: formatKeyID(e.Next), PendingReason: e.Obstacle, Keys: []api.EncryptionKey{}, Unneeded: []string{},
		UnencryptedMessages: e.Unencrypted.Messages, UnencryptedSecrets: e.Unencrypted.Secrets, Partial: e.Partial,
	}
	for _, k := range e.Keys {
		out.Keys = append(out.Keys, api.EncryptionKey{
			ID: k.ID.String(), State: string(k.State), Messages: k.Messages, Secrets: k.Secrets, Logs: k.Logs, Missing: k.Missing, MemoryOnly: k.MemoryOnly,
		})
	}
	for _, id := range e.ReadOnly {
		out.ReadOnly = append(out.ReadOnly, id.String())
	}
	for _, id := range e.Unused {
		out.Unneeded = append(out.Unneeded, id.String())
	}
	return out
}

// formatKeyID returns the text of a key's ID, or "" for no key.
func formatKeyID(id encryption.KeyID) string {
	if id == 0 {
		return ""
	}
	return id.String()
}

// abandonKey declares an encryption key lost.
func (s *membershipManager) abandonKey(ctx context.Context, q *api.AbandonKeyRequest) (*api.Result, error) {
	id, err := encryption.ParseKeyID(q.Key)
	if err != nil {
		return nil, invalidArgumentf("%w", err)
	}
	repeated := s.hasCurrentMap(ctx) && s.node.Map().Abandoned(id)
	if err := s.node.AbandonKey(ctx, id); err != nil {
		return nil, fmt.Errorf("cannot abandon the key: %w", err)
	}
	if repeated {
		return api.UnchangedResult("already abandoned"), nil
	}
	return api.ChangedResult(1), nil
}

// reactivateKey makes a retired encryption key the active one.
func (s *membershipManager) reactivateKey(ctx context.Context, q *api.ReactivateKeyRequest) (*api.Result, error) {
	id, err := encryption.ParseKeyID(q.Key)
	if err != nil {
		return nil, invalidArgumentf("%w", err)
	}
	repeated := s.hasCurrentMap(ctx) && s.node.Map().ActiveKey == id
	if err := s.node.ReactivateKey(ctx, id); err != nil {
		return nil, fmt.Errorf("cannot reactivate the key: %w", err)
	}
	if repeated {
		return api.UnchangedResult("already active"), nil
	}
	return api.ChangedResult(1), nil
}
