// Package filter passes messages to content filters: milters, spam scanners and virus scanners.
//
// A Chain holds the configured filters and is safe for concurrent use. For each message, Chain.Begin returns
// Scans, which belong to one goroutine. The content is written to them as it arrives, and Finish returns the
// Findings. A scanner reports a score and names, on which policy rules then decide. A milter gives its own
// verdict and can modify the message.
//
// Scanners run concurrently on the original content. Milters run in sequence, each on the result of the
// previous ones.
package filter
