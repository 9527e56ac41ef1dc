// Package policy compiles and evaluates the CEL expressions of policy rules, over variables that describe a
// client, a sender, a recipient and a message.
//
// Expressions are typed and bounded. A misspelled name or a wrong type is reported at compile time, with its
// line and column. An expression that is not provably cheap runs with a cost limit. A run-time error is an
// error, never "false". A Condition returns a boolean, and a Text a string such as a path, a host name or a
// header.
//
// Networks, lists and tables are bound to their names after compilation, and may be rebound during evaluation
// when tables are reloaded. An Env and its compiled expressions are safe for concurrent use.
//
// Slow queries, such as DNS lookups, run only if the rest of an expression leaves the result open. A QueryCache,
// which belongs to one goroutine, caches them. Most conditions take a fast path that gives the same result
// without CEL's interpreter.
//
// Errors from CEL's parser and type checker are turned into messages for administrators, with a suggested fix
// (diagnostic.go). The package also parses the actions of Postfix (access(5)) and Sendmail access tables (Action).
package policy
