package node

import (
	"context"
	"time"

	"quorumta/admin"
	"quorumta/internal/rpc"
)

const (
	// callWebUser is the RPC that reports whether a name can log in to a node's web UI.
	callWebUser rpc.Method[string, admin.WebUser] = "view.user"
	// userLookupTimeout is how long the other nodes may take to respond.
	userLookupTimeout = 3 * time.Second
)

// lookupLocalUser reports whether a name can log in to this node's web UI.
func (r *webServices) lookupLocalUser(name string) admin.WebUser {
	web := r.settings
	user := admin.NoWebUser
	if web.Listen != "" && (len(web.Logins) > 0 || web.OpenID != nil) {
		user = admin.PossibleWebUser
	}
	if r.authenticator == nil {
		return user
	}
	if passwords := r.authenticator.Passwords(); passwords != nil {
		switch has, err := passwords.Has(name); {
		case err != nil:
			user = admin.PossibleWebUser
		case has:
			user = admin.KnownWebUser
		}
	}
	return user
}

// lookupUser looks for a name in the web UI of every node. Nodes can have different login methods, and some have no
// web UI.
func (r *webServices) lookupUser(ctx context.Context, name string) admin.WebUser {
	ctx, cancel := context.WithTimeout(ctx, userLookupTimeout)
	defer cancel()
	user := r.lookupLocalUser(name)
	responses := callOthers(ctx, r.cluster, callWebUser, name)
	if len(responses) < len(r.cluster.Nodes())-1 {
		user = max(user, admin.PossibleWebUser)
	}
	for _, remote := range responses {
		user = max(user, remote)
	}
	return user
}
