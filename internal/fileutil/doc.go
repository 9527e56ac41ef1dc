// Package fileutil writes small files durably and detects changes to files.
//
// A file that is created or replaced survives a power loss once the call has returned, unless the function says
// otherwise. Callers must serialize writes to the same path. A Stamp detects that a file has changed, so that all
// files are reloaded by the same rule, and IsBeingWritten that its new version is incomplete.
package fileutil
