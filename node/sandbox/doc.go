// Package sandbox checks what a node can access under its own account, and chooses the account for the commands that
// a configuration names.
//
// A command run by root can find the files, sockets and programs that the node cannot use as its user and within the
// sandbox of its systemd unit. Inspecting file modes would miss parent directories, groups and ACLs, so the package
// tries each path, and validates the configuration again, as that user.
//
// Root never runs a command that another account could have chosen or changed, whatever the key "user" says
// (CommandAccount).
package sandbox
