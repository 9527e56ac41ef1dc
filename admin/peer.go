package admin

import (
	"context"
	"net"
	"os/user"
	"strconv"

	"quorumta/internal/netutil"
)

// peerKey is the context key of the authenticated caller's name: a user of the socket, or the name of a
// certificate or token. The audit log cannot rely on the name that callers claim.
type peerKey struct{}

// actorName returns the name to record for an action. It combines the claimed and the authenticated name as
// "claimed (authenticated)" if they differ.
func actorName(ctx context.Context, claimed string) string {
	authenticated, _ := ctx.Value(peerKey{}).(string)
	switch {
	case authenticated == "" || authenticated == claimed:
		return claimed
	case claimed == "":
		return authenticated
	}
	return claimed + " (" + authenticated + ")"
}

// Caller returns the name of the authenticated caller of a request, or "".
func Caller(ctx context.Context) string { return actorName(ctx, "") }

// withPeer stores the connection in ctx and, for a Unix socket, the name of the peer's user.
func withPeer(ctx context.Context, c net.Conn) context.Context {
	ctx = context.WithValue(ctx, connKey{}, c)
	if counted, ok := c.(interface{ NetConn() net.Conn }); ok {
		c = counted.NetConn()
	}
	uid, ok := netutil.PeerUID(c)
	if !ok {
		return ctx
	}
	return context.WithValue(ctx, peerKey{}, userName(strconv.FormatUint(uint64(uid), 10)))
}

// userName returns the login name for uid, or "uid N" if the lookup fails.
func userName(uid string) string {
	if u, err := user.LookupId(uid); err == nil {
		return u.Username
	}
	return "uid " + uid
}
