// Package auth authenticates web UI users and determines their roles. Users log in with a certificate from
// the cluster's CA, a password, an OpenID account or a link from "quorumta web".
//
// A session is a signed cookie. Nodes exchange their public keys, so every node can verify it. Permissions are
// checked again on every request. Authenticator, Keys and PasswordFile are safe for concurrent use.
package auth
