// Package lint finds the settings, expressions and table lines of a valid configuration that cannot work as they are
// written.
//
// A false warning teaches administrators to ignore the true ones, so a check reports nothing when it is in doubt.
//
// CheckSettings finds entries that an earlier entry hides, and settings that another setting, or a missing one,
// makes ineffective. It reads no file and queries no table, and skips whatever depends on a table or on another
// node's own settings. A finding is a defect if mail is lost, misrouted or exposed, or a protection cannot work. It
// is only a warning if mail merely waits, if a limit or schedule differs, or if the setting may be intended.
//
// CheckConditions finds tests that never match, names that nothing defines, list entries that no test can find,
// policy rules that an earlier rule makes unreachable, and applications that a rule shuts out. It reads no table. Each
// finding gives a spelling that works, and is a defect if the expression protects mail or decides where it goes.
//
// CheckTables checks the lines of tables, list files, alias files and password files, and the settings that
// their entries show to be mistaken. It reports a line only where
// the configuration proves the error, or no other intention is plausible. Any table may hold passwords, so a message
// quotes nothing from a line except an alias's recipient or a well-known keyword.
package lint
