// Package access says who reads the view and what they may do: people with a certificate of
// the cluster's CA, with a password, with an account at an OpenID provider, or with a link
// that "quorumta view" has printed.
//
// A session is a signed cookie, which every node can read: the nodes tell each other their
// keys. What somebody may do is looked up anew at each request.
package access
