// Package rewrite rewrites addresses in the envelope and the header, like Exim's "begin rewrite" section.
//
// A rule specifies where and to which addresses it applies, and computes the new address from the old one.
// Rules run in order, each on the result of the previous ones. Text that is not an address is left alone,
// except that a rule with a fixed result also applies to a From field without any address. If a
// rule produces an invalid address, the message is deferred (451 4.3.5) until the rule is fixed, so nothing is
// lost. If no rule matches, no byte changes. Edits change whole header fields that match a pattern.
// Rules and edits are safe for concurrent use.
package rewrite
