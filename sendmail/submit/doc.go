// Package submit sends messages from local programs to nodes over SMTP, and keeps them in a local drop directory
// while no node accepts them.
//
// Nodes are tried in order until every recipient is accepted or permanently rejected. The caller must store and
// retry whatever remains. A node that stops responding after the final dot may still have accepted the message, so
// every attempt carries the same token, by which any node recognizes it.
//
// A Forwarder sends the stored messages later. The drop directory has mode 3733 or 1733: anyone can create a file,
// but only the directory's owner can list it. File contents are therefore untrusted. The sender is the account that
// owns the file, and only regular files with a single link and no other writer are read.
//
// A file is written under a name that starts with a dot, synced and then renamed. The rename is durable when Put
// returns. The file is removed after a node has accepted the message. A crash between acceptance and removal sends
// the message again, with the same Message-ID, so that nodes and readers can detect the duplicate.
package submit
