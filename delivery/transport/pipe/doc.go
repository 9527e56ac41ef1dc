// Package pipe delivers a message to a command's standard input. It starts one process per recipient, without
// a shell, in a new session, as the configured user and without the node's privileges.
//
// The message is first copied to an unlinked file, so the content is fully read before the command starts. The
// point of no return is the start of the command, since it may act on its arguments alone. The exit status
// determines the result (sysexits.h). A command that is killed on timeout or shutdown may have done its work,
// so its delivery is in doubt.
//
// A Transport is safe for concurrent use, and limits the number of running commands.
package pipe
