// Package mbox delivers to single-file mailboxes such as /var/mail/ann, for mail(1) and other local readers.
//
// A mailbox is locked as Debian Policy (section 11.6) requires: first with fcntl(2), then with a NAME.lock
// file. These locks also serialize concurrent deliveries. The message is appended with the permissions of the
// mailbox owner, and synced. Since "From " starts a new message, lines that begin with it, after any number of
// ">", get another ">" prepended.
//
// The point of no return is the first byte appended. After a failed write the file is truncated and the
// message counts as not delivered. The outcome is in doubt only if the truncation fails too.
package mbox
