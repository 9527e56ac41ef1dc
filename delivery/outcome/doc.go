// Package outcome decides the result of a delivery attempt for each recipient: delivered, deferred, or failed
// with a DSN. Judge turns a transaction's replies into verdicts, Rules.Schedule applies the retry rules, and
// Rules.Events produces the events to commit. The package has no clock or shared state, and sends nothing.
package outcome
