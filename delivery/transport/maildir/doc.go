// Package maildir delivers to local Maildirs, with the permissions of their owner.
//
// A message is written to tmp and synced, then linked into new under a globally unique name, and new is
// synced. A recorded delivery therefore survives power loss, and readers never see a partial message. Lines
// end with LF, and Return-Path and Delivered-To are prepended (RFC 5321, section 4.4).
//
// The point of no return is the link. The files of all recipients are written and synced before the fencing
// check, and then linked one by one. A failed link is a definite failure for its recipient. The outcome is in
// doubt only if new cannot be synced after the link.
//
// Quotas follow Maildir++ (maildirsize). A full mailbox yields 452 4.2.2, and the retry rules can take into
// account when it was last read. A Transport is safe for concurrent use.
package maildir
