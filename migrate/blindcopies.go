package migrate

import "strings"

// KeepingBlindCopies returns the submission section m with the setting that leaves Bcc in the mail of all clients.
func (m Mapping) KeepingBlindCopies() Mapping {
	return append(m, Key{Name: "headers_remove", Value: []string{}})
}

// NoSubmissions returns a submission section that completes the mail of no client.
func (r *Result) NoSubmissions() Mapping {
	return Mapping{}.With("from", strings.TrimPrefix(r.AddNet("nobody", []string{}).Text, "nets."))
}
