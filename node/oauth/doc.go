// Package oauth obtains the OAuth tokens with which the relay authenticates to next hops. One node requests a
// token and all nodes use it.
//
// Each client has a record, stored as an item of the cluster map: the access token, the newest refresh token,
// the last failure, and the node whose turn it is to make a request. A node that finds a token due writes its
// turn into the record. The map rejects writes based on a stale record, so only one node wins. It requests the
// token and writes the result. If it dies, another node takes over. No node is special, so nodes that lack the
// client or cannot read its files do not block renewal.
//
// A token is due after half of its lifetime, when a next hop rejects it, or when a node's credentials change.
// After a failed request the old token stays in use, and all nodes observe the same backoff.
//
// A server may rotate the refresh token on each request. The new one is first written to this node's disk, and
// stays there until the cluster has stored it. It is lost only if the response is lost, or if this node is
// lost before then.
package oauth
