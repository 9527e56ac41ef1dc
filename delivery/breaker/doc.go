// Package breaker judges the replies of a configured next hop. It decides whether a failure is about the mail,
// which then bounces, or about the hop, in which case the mail waits. It also chooses the waiting mail to retry.
//
// A Breaker holds recent deliveries, and failures grouped by stage and codes. A failure is blamed on the mail if it
// has a contrast: the hop has since accepted mail for the same domain, or for several other outside domains. For a
// reply to MAIL or RCPT, probes can supply the contrast at once. They offer envelopes that the hop has accepted before,
// called controls, without DATA. A reply's wording is only a hint, which decides what happens without such evidence.
//
// The breaker is open while the failures of a group are blamed on the hop. That blocks nothing, because a hop that does
// not relay still accepts its own domains. Our own bounces are never evidence.
//
// Only mail that meets a suspected outage is retried ahead of its schedule. These samples, refused probes and attempts
// as a helper share one budget (budget.go). Other deferrals get one retest when their domain works again (repair.go).
//
// A Breaker is part of one process's record of the hop. A new leader rebuilds it from the stored replies with Adopt,
// and from the message history at the first rejection (history.go).
package breaker
