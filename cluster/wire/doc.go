// Package wire implements a node's cluster port: one listener for Raft, RPCs and join requests.
//
// The protocols are distinguished by ALPN (quorumta-raft/1, h2, quorumta-join/1) or, without TLS, by their
// first byte. A Raft connection starts with a hello that names the cluster, the shard and the Raft IDs of both
// ends. It then belongs to that shard's Layer, which keeps append connections separate. RPCs are Connect
// procedures over HTTP/2, one per method.
//
// Peers are authenticated by their certificates, which must name a member. The membership can change while the
// port runs (SetMembers). A node without a certificate can only request to join (Options.Join). Port and Layer
// are safe for concurrent use.
package wire
