// Package migrate holds what the Postfix, Exim and Sendmail importers share: an expression builder, the
// conversion of restriction lists to policy rules, the YAML writer and the import report.
//
// An importer never guesses. A setting that cannot be converted is omitted and listed in the report. Where
// that could accept mail that the original blocks, either a placeholder rule defers the mail until an operator
// has reviewed it, or the report marks the setting as "more open".
//
// A Result is not safe for concurrent use.
package migrate
