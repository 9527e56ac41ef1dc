// Package migrate holds the shared parts of the Postfix, Exim and Sendmail importers: an expression builder, the
// conversion of restriction lists to policy rules, the YAML writer, the import report, probes and log parsers.
//
// An importer never guesses. A setting that cannot be converted is omitted and listed in the report. Where that
// could accept mail that the original blocks, either a placeholder rule defers the mail until an operator has
// reviewed it, or the report marks the setting as "more open".
//
// A Probe is a query that is put to both an old mail server and a new configuration, so that "quorumta import
// compare" and the differential tests can compare the results. Probes are derived from the old configuration, and
// each importer implements ProbeServer for its MTA.
//
// A Result is not safe for concurrent use.
package migrate
