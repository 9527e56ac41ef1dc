// Package submit sends messages from local programs to nodes over SMTP.
//
// Nodes are tried in order until every recipient is accepted or permanently rejected. The caller must store
// and retry whatever remains. A node that stops responding after the final dot may still have accepted the
// message, so every attempt carries the same token, by which any node recognizes it.
package submit
