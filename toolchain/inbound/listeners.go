package inbound

import (
	"cmp"
	"math"
	"slices"
	"time"

	"quorumta/config"
	"quorumta/config/value"
	"quorumta/mail/submission"
	"quorumta/sendapi"
	"quorumta/smtp"
	"quorumta/toolchain/compile"
)

// InProcessAddress is the address of a listener that accepts only in-process connections.
const InProcessAddress = "inside:"

// ListenerSet holds the SMTP listeners that a node runs.
type ListenerSet struct {
	Configured []value.Listener
	// Implicit holds the listener that the node adds for local programs, if any. It accepts every recipient.
	Implicit []value.Listener
}

// NewListenerSet returns the listeners that a node with the configuration f runs on this host.
func NewListenerSet(f *config.File) ListenerSet {
	return ListenerSet{Configured: f.Listeners, Implicit: implicitLocalListener(f)}
}

// All returns the configured listeners, followed by the implicit one.
func (s ListenerSet) All() []value.Listener { return slices.Concat(s.Configured, s.Implicit) }

// ForSMTP converts the listeners of All, without their certificates, and appends the one behind the HTTP API of f.
func (s ListenerSet) ForSMTP(f *config.File) (all []smtp.Listener) {
	for _, l := range s.All() {
		all = append(all, toSMTPListener(f, &l))
	}
	return append(all, apiListeners(f)...)
}

// toSMTPListener converts a configured listener, without its certificates.
func toSMTPListener(f *config.File, l *value.Listener) smtp.Listener {
	x := smtp.Listener{
		Name: l.Name, Address: l.Address, TLS: smtp.TLSMode(l.TLSMode()), Proxy: l.Proxy, Logins: l.Logins, Options: listenerOptions(f, l),
		PriorityFrom: l.Priority, Extensions: l.Extensions, Submission: Submission(f, l.Submission),
		AllowServerAuth: f.TLS.AllowServerAuth,
	}
	if r := l.FutureRelease; r != nil {
		x.MaxHold = time.Duration(r.Max)
		x.HoldFrom = r.From
	}
	if r := l.DeliverBy; r != nil {
		x.DeliverByFrom = r.From
		x.MinDeliverBy = time.Duration(r.Min)
	}
	return x
}

// listenerOptions returns the per-listener settings of l.
func listenerOptions(f *config.File, l *value.Listener) smtp.ListenerOptions {
	return smtp.ListenerOptions{
		Greeting: l.Greeting(f.Hostname), BareLF: l.BareLF, Deduplicate: l.Deduplicate, FallbackQueue: l.FallbackQueue, NoWait: l.NoWait,
		Strict: l.Strict, PlaintextLogins: l.PlaintextAuth, NoReverseDNS: l.ReverseDNS != nil && !*l.ReverseDNS,
		MaxMessageBytes: int64(l.Limits.MessageSize), Recipients: l.Limits.Recipients, PerClient: l.Limits.PerClient,
	}
}

// apiListeners returns the in-process SMTP listener for API submissions, or nil if the API is disabled. Policy
// rules can match its name.
func apiListeners(f *config.File) []smtp.Listener {
	if f.API.Listen == "" {
		return nil
	}
	l := smtp.Listener{
		Name: f.API.Listener().Name, Address: InProcessAddress, IsAPI: true, TLS: smtp.TLSOff, MaxHold: sendapi.MaxSendDelay,
		Submission: &smtp.Submission{Domain: f.Hostname, HideClient: true, Remove: submission.BlindCopyFields()},
		Options:    smtp.ListenerOptions{PerClient: math.MaxInt}, // the API port applies its own limits
	}
	if f.API.Senders != "" {
		l.Logins = []string{compile.ApplicationLoginPrefix}
	}
	return []smtp.Listener{l}
}

// Submission converts a listener's submission section. It returns nil if there is none.
func Submission(f *config.File, s *value.Submission) *smtp.Submission {
	if s == nil {
		return nil
	}
	keepsAll := s.HeadersRemove != nil && len(s.HeadersRemove) == 0
	var remove []string
	if !keepsAll {
		remove = append(submission.BlindCopyFields(), s.HeadersRemove...)
	}
	var command submission.CommandSettings
	if c := s.Sendmail; c != nil {
		command = submission.CommandSettings{
			RemoveArguments: c.RemoveArguments, Trusted: c.TrustedUsers, FullName: c.FullName, OwnSender: c.OwnSender,
			RemoveSender: c.SenderHeader == "remove", AddSender: c.SenderHeader == "replace",
		}
	}
	return &smtp.Submission{From: s.From, HeadersFrom: s.HeadersFrom, UnqualifiedFor: s.UnqualifiedFor, KeepBlindCopies: keepsAll, Command: command,
		Domain: cmp.Or(s.Domain, f.Hostname), HideClient: s.HideClient, Remove: remove}
}
