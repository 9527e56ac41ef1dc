package admin

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"quorumta/admin/api"
	"quorumta/admin/audit"
	"quorumta/cluster/control"
	"quorumta/cluster/group"
	"quorumta/internal/errutil"
	"quorumta/mail"
)

// Web UI users come from files and from other systems, so the cluster cannot delete them. It stores their names
// instead, in the label of an item: every node then has them without a quorum, and so does a backup.

const (
	// revocationsItem is the name of the item.
	revocationsItem = "revocations"
	// maxRevocations and maxNameBytes limit its size.
	maxRevocations = 2000
	maxNameBytes   = 254
	// maxSessionOverrun is how long a web UI session or login link can outlast the time that a revocation names.
	maxSessionOverrun = 13 * time.Hour
	// maxUpdateAttempts is how often an update is tried if other administrators change the item meanwhile.
	maxUpdateAttempts = 5
)

// revocation ends the web UI sessions that a user has started so far.
type revocation struct {
	// Name is in the form of mail.FoldLogin.
	Name string    `json:"name"`
	At   time.Time `json:"at"`
	// Allowed is set if the user may log in again.
	Allowed bool `json:"allowed,omitempty"`
}

// revocations returns the stored revocations, and the number of their item.
func (s *AccessManager) revocations() (list []revocation, number uint64) {
	x := s.node.Map().NewestItem(revocationsItem)
	_ = json.Unmarshal([]byte(x.Label), &list) // the label is empty if there is no item
	return list, x.Number
}

// WebRevocation returns the time until which a user's web UI sessions have been revoked, or the zero time. blocked
// is true if the user must not log in either.
func (s *AccessManager) WebRevocation(name string) (at time.Time, blocked bool) {
	list, _ := s.revocations()
	name = mail.FoldLogin(name)
	if i := slices.IndexFunc(list, func(r revocation) bool { return r.Name == name }); i >= 0 {
		return list[i].At, !list[i].Allowed
	}
	return time.Time{}, false
}

// storeRevocation stores r in place of any other revocation of the name, and returns when this node has it.
func (s *AccessManager) storeRevocation(ctx context.Context, r revocation, by string) error {
	for range maxUpdateAttempts {
		list, before := s.revocations()
		list = slices.DeleteFunc(list, func(old revocation) bool {
			return old.Name == r.Name || (old.Allowed && s.node.Now().Sub(old.At) > maxSessionOverrun)
		})
		if len(list) >= maxRevocations {
			return failedPreconditionf("%d names are blocked already; delete their accounts, then run quorumta cluster access allow for each", len(list))
		}
		label, _ := json.Marshal(append(list, r)) // strings and times always encode
		err := s.node.StoreItem(ctx, control.Item{Name: revocationsItem, Label: string(label), By: by}, nil, before, 1)
		if err != nil && !errors.Is(err, control.ErrVersionConflict) {
			return asPreconditionError(err)
		}
		if err := s.syncMap(ctx); err != nil {
			return errutil.Mark(err, group.ErrUnknownOutcome)
		}
		// Keep cannot tell a concurrent update by the same administrator from a retry, so check the result.
		if at, blocked := s.WebRevocation(r.Name); !at.Before(r.At) && blocked != r.Allowed {
			return nil
		}
	}
	return failedPreconditionf("other administrators are revoking names at the same time; try again")
}

// WebUser says whether a name can log in to the web UI.
type WebUser uint8

// The values of WebUser, in increasing order of certainty.
const (
	NoWebUser WebUser = iota
	// PossibleWebUser means that a login method cannot list its users, or that a node has not responded.
	PossibleWebUser
	KnownWebUser
)

// findWebUser reports whether a name can log in to the web UI or may have a session. Even a blocked name can get one,
// with a login link from the admin socket.
func (s *AccessManager) findWebUser(ctx context.Context, name string) (user WebUser) {
	revoked, blocked := s.WebRevocation(name)
	if !blocked {
		user = s.lookupWebUser(ctx, name)
	}
	// A recent login in the audit log, after any revocation, means that a session may still exist.
	if user != KnownWebUser {
		recent := audit.Filter{Since: s.node.Now().Add(-maxSessionOverrun), Classes: []audit.Class{audit.Login}}
		s.trail.Each(ctx, recent, func(r *audit.Record) bool {
			if r.Action == webLoginCommand && (r.At.After(revoked) || r.Until.After(revoked)) && mail.FoldLogin(r.By) == mail.FoldLogin(name) {
				user = KnownWebUser
			}
			return user != KnownWebUser
		})
	}
	return user
}

// revokeAccess revokes the certificates, tokens, web UI logins and sessions of a name, and reports the access that remains.
func (s *AccessManager) revokeAccess(ctx context.Context, q *api.RevokeRequest) (*api.Result, error) {
	if mail.FoldLogin(q.Name) == "" || len(q.Name) > maxNameBytes {
		return nil, invalidArgumentf("the name must have 1 to %d bytes", maxNameBytes)
	}
	if err := s.syncMap(ctx); err != nil {
		return nil, err
	}
	clusterMap := s.node.Map()
	by := actorName(ctx, q.By)
	result := &api.Result{}
	user := s.findWebUser(ctx, q.Name)
	canBlock := user != NoWebUser
	switch {
	case clusterMap.HasAccess(q.Name) || (!canBlock && !q.Ensure): // without a certificate or token, this fails
		if err := s.node.Revoke(ctx, q.Name, by); err != nil {
			return nil, asPreconditionError(err)
		}
		kept := slices.DeleteFunc(slices.Clone(clusterMap.Access), func(a control.Access) bool { return strings.EqualFold(a.Name, q.Name) })
		result.AddChanged(max(1, len(clusterMap.Access)-len(kept)))
	case !canBlock:
		result.Add(*api.UnchangedResult("no certificate or token has this name, or all are already revoked"))
	case user == PossibleWebUser:
		result.Warn("no certificate, token, password file or recent login has the name " + q.Name + "; check its spelling")
	}
	if canBlock {
		if err := s.storeRevocation(ctx, revocation{Name: mail.FoldLogin(q.Name), At: s.node.Now().UTC()}, by); err != nil {
			return result, fmt.Errorf("cannot revoke the web UI logins and sessions of %s: %w", q.Name, err)
		}
		result.AddChanged(1)
	}
	for _, node := range s.confirmAccess(ctx) {
		result.RemainingAccess = append(result.RemainingAccess,
			"access through "+node+", which has not confirmed the revocation and applies it when it catches up; to check again, repeat the command with --ensure")
	}
	if result.Changed > 0 {
		result.RemainingAccess = append(result.RemainingAccess, s.remainingAccess(q.Name)...)
	}
	return result, nil
}

// confirmAccess waits briefly until all nodes enforce the grants, revocations and blocked names that have been committed
// so far. It returns the nodes that have not confirmed this.
func (s *AccessManager) confirmAccess(ctx context.Context) (unconfirmed []string) {
	if s.syncMap(ctx) == nil {
		return s.node.ConfirmMap(ctx)
	}
	for _, n := range s.node.Nodes() { // this node's own map may lack the change
		unconfirmed = append(unconfirmed, n.Name)
	}
	return unconfirmed
}

// remainingAccess describes what revoking a name does not end.
func (s *AccessManager) remainingAccess(name string) (list []string) {
	var granted []string
	for _, a := range s.node.Map().Access {
		if by := strings.ToLower(a.By); actsAs(by, strings.ToLower(name)) && !strings.EqualFold(a.Name, name) && !slices.Contains(granted, a.Name) {
			granted = append(granted, a.Name)
		}
	}
	if len(granted) > 0 {
		list = append(list, "certificates and tokens that "+name+" has issued to "+strings.Join(granted, ", "))
	}
	return append(list, "any other name of this user, accounts on the nodes (the admin socket), SMTP logins and API keys")
}

// actsAs reports whether a result of actorName has the name as its claimed or its authenticated part.
func actsAs(actor, name string) bool {
	claimed, authenticated, _ := strings.Cut(strings.TrimSuffix(actor, ")"), " (")
	return slices.ContainsFunc([]string{name, "certificate " + name, "token " + name}, func(form string) bool {
		return form == claimed || form == authenticated
	})
}

// allowWebLogin lets a revoked name log in to the web UI again. Its earlier sessions stay revoked.
func (s *AccessManager) allowWebLogin(ctx context.Context, q *api.AllowRequest) (*api.Result, error) {
	if err := s.syncMap(ctx); err != nil {
		return nil, err
	}
	at, blocked := s.WebRevocation(q.Name)
	switch {
	case blocked:
		done, err := singleChangeResult(s.storeRevocation(ctx, revocation{Name: mail.FoldLogin(q.Name), At: at, Allowed: true}, actorName(ctx, q.By)))
		if err != nil {
			return done, err
		}
		for _, node := range s.confirmAccess(ctx) {
			done.Warn(node + " has not confirmed the change, and may refuse the name until it catches up")
		}
		return done, nil
	case q.Ensure:
		return api.UnchangedResult("the name is not blocked"), nil
	}
	return nil, failedPreconditionf("%q is not blocked; run quorumta cluster access list to see the blocked names", q.Name)
}

// blockedNames lists the names that cannot log in to the web UI.
func (s *AccessManager) blockedNames() (names []api.BlockedName) {
	list, _ := s.revocations()
	for _, r := range list {
		if !r.Allowed {
			names = append(names, api.BlockedName{Name: r.Name, Since: api.Time{Time: r.At}})
		}
	}
	return names
}
