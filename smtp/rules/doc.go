// Package rules evaluates the rules of a policy stage (policy.connect, policy.rcpt or policy.content) in
// order.
//
// A matching rule has effects and may have a verdict, which ends the stage. The results are collected in an
// Outcome; the caller replies, delays and stores them. An error is a temporary failure and is never treated as
// a non-match, unless the rule sets SkipOnError.
//
// Rules are read-only and may be evaluated by many sessions concurrently.
package rules
