// Package maildrop stores messages in a local drop directory while no node accepts them, and forwards them later.
//
// The directory has mode 3733 or 1733: anyone can create a file, but only the directory's owner can list it.
// File contents are therefore untrusted. The sender is the account that owns the file, and only regular files
// with a single link are read.
//
// A file is written under a name that starts with a dot, synced and then renamed. The rename is durable when
// Put returns. The file is removed after a node has accepted the message. A crash between acceptance and
// removal sends the message again, with the same Message-ID, so that nodes and readers can detect the
// duplicate.
package maildrop
