package testcmd

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"
	"time"

	"quorumta/config"
	"quorumta/delivery/explain"
	"quorumta/delivery/limit"
	"quorumta/delivery/outgoing"
	"quorumta/delivery/recipient"
	"quorumta/delivery/retry"
	"quorumta/delivery/route"
	"quorumta/delivery/site"
	"quorumta/mail"
	"quorumta/mail/header"
	"quorumta/policy"
	"quorumta/security/mtasts"
	"quorumta/security/tlspolicy"
	"quorumta/toolchain/compile"
)

// deliveryPreview describes how a message would be sent, and how it would be retried after a failure.
type deliveryPreview struct {
	// ReturnPath is the outbound reverse-path, and Signatures lists the DKIM and ARC signatures. PrepareError is
	// the reason that the message could not be prepared for sending.
	ReturnPath   string   `json:"return_path"`
	Signatures   []string `json:"signatures,omitempty"`
	PrepareError string   `json:"unprepared,omitempty"`
	// Recipient is the address in the RCPT command, if a rewrite rule of the transport changes it.
	Recipient string `json:"recipient,omitempty"`
	// Retry lists the retry rules by type of error. The error "*" stands for every error that no other rule
	// covers.
	Retry []retrySummary `json:"retry"`
	// failure is the error behind PrepareError, if it would also occur on the node.
	failure error
}

// retrySummary is a retry rule with the types of error that it applies to.
type retrySummary struct {
	Rule   string   `json:"rule"`
	Steps  []string `json:"steps"`
	Errors []string `json:"errors"`
}

// setUpTracer loads the transports, destination limits, retry rules and outbound rules that are needed to
// explain a delivery.
func (s *simulator) setUpTracer(f *config.File, log *slog.Logger) error {
	transports, err := compile.Transports(f)
	if err != nil {
		return err
	}
	sites := site.New(site.Options{})
	sites.SetTransports(transports)
	policies := mtasts.New(mtasts.Options{TXT: s.lookupTXT, Dial: s.resolver.DialContext, Log: log})
	s.tracer = explain.Tracer{
		Router: s.table, Profiles: f.ProviderProfiles(), TLS: &tlspolicy.Checker{Resolver: s.resolver, STS: policies}, Now: time.Now,
		WithEgress: func(x route.Target, f *policy.Input) (route.Target, error) { return sites.WithEgress(x, f, "") },
		Caveat:     func(rule string, dest limit.Destination) string { return limitCaveat(f, rule, dest) },
	}
	s.tracer.Limits, err = compile.Sites(f, log)
	if err != nil {
		return err
	}
	s.retries, err = compile.Retry(f)
	if err != nil {
		return err
	}
	// Signing keys and secrets may be readable only by the relay's user. Routes can be shown without them, so
	// an error here is not fatal.
	s.outgoing, s.outgoingErr = compile.Outgoing(f, compile.NewSigningKeyCache(log), compile.ARCKeyLookup(s.resolver))
	s.isUntrusted = func(input *policy.Input) bool { return compile.IsUntrusted(compile.ClientClassifier(f), input) }
	s.noSecrets = s.outgoingErr != nil && lacksPermission(f)
	return nil
}

// lookupTXT returns the TXT records of name, for MTA-STS.
func (s *simulator) lookupTXT(ctx context.Context, name string) ([]string, error) {
	texts, _, err := s.resolver.LookupTXT(ctx, name)
	return texts, err
}

// previewDelivery prepares a minimal message for the transport and returns its return path, signatures and
// retry rules. local is true for delivery on this machine.
func (s *simulator) previewDelivery(ctx context.Context, q route.Request, handling mail.Handling, transport string, local bool) *deliveryPreview {
	from := handling.ReturnPath(q.Input.Sender)
	p := &deliveryPreview{ReturnPath: from.String(), Retry: s.summarizeRetryRules(q.Input)}
	if s.outgoingErr != nil {
		p.PrepareError = s.outgoingErr.Error()
		if !s.noSecrets {
			p.failure = s.outgoingErr
		}
		return p
	}
	to := []mail.Recipient{{Address: q.Input.Rcpt}}
	if err := s.outgoing.RewriteRecipients(transport, to, func(int) *policy.Input { return q.Input }, s.utf8); err != nil {
		p.PrepareError = err.Error()
		p.failure = err
		return p
	}
	to[0] = recipient.ConfineRewrite(s.table.SandboxOf(&q), mail.Recipient{Address: q.Input.Rcpt}, to[0])
	if to[0].Address != q.Input.Rcpt {
		p.Recipient = to[0].Address.String()
	}
	given, _ := q.Input.Header() // parsed from the flags, which cannot fail
	author := cmp.Or(s.originalSender, q.Input.Sender)
	text := []byte("From: " + cmp.Or(given["from"], "<"+author.String()+">") + "\r\n\r\n")
	open := func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(text)), nil }
	forwarded := len(q.Ancestors) > 0 && q.Ancestors[len(q.Ancestors)-1].Address != q.Input.Rcpt
	form, err := s.outgoing.Prepare(ctx, outgoing.Input{
		Content: bytes.NewReader(text), Open: open, Size: int64(len(text)), PolicyInput: q.Input,
		From: from, Forwarded: forwarded, FinalDelivery: local, Now: time.Now(), Transport: transport,
		UTF8: s.utf8, Untrusted: func() bool { return s.isUntrusted(q.Input) },
	})
	if err != nil {
		p.PrepareError = err.Error()
		if given["from"] != "" || !author.IsNull() { // real mail has an author
			p.failure = err
		}
		return p
	}
	defer form.Close()
	p.ReturnPath = form.From.String()
	h, err := header.Read(bufio.NewReader(form.Content), 1<<20)
	if err != nil {
		p.PrepareError = err.Error()
		return p
	}
	for _, f := range h {
		if f.Is("DKIM-Signature") || f.Is("ARC-Seal") {
			p.Signatures = append(p.Signatures, f.Name()+" "+signatureTags(f.Text()))
		}
	}
	slices.Sort(p.Signatures)
	return p
}

// signatureTags returns the algorithm, domain and selector tags of a DKIM or ARC signature.
func signatureTags(field string) string {
	var words []string
	for tag := range strings.SplitSeq(field, ";") {
		tag = strings.TrimSpace(tag)
		if strings.HasPrefix(tag, "d=") || strings.HasPrefix(tag, "s=") || strings.HasPrefix(tag, "a=") {
			words = append(words, tag)
		}
	}
	slices.Sort(words)
	return strings.Join(words, " ")
}

// summarizeRetryRules groups the types of delivery error by the retry rule that would apply to them.
func (s *simulator) summarizeRetryRules(f *policy.Input) []retrySummary {
	var list []retrySummary
	for _, name := range retry.PatternNames() {
		e, ok := retry.ExampleError(name)
		if !ok {
			continue // quota_<time>, which depends on the mailbox
		}
		e.Recipient = f.Rcpt
		e.Sender = f.Sender
		e.Now = time.Now()
		plan := s.retries.Plan(e)
		i := slices.IndexFunc(list, func(r retrySummary) bool { return r.Rule == plan.Rule })
		if i < 0 {
			r := retrySummary{Rule: plan.Rule, Steps: []string{}}
			for _, step := range plan.Steps {
				r.Steps = append(r.Steps, step.String())
			}
			i = len(list)
			list = append(list, r)
		}
		list[i].Errors = append(list[i].Errors, name)
	}
	for i := range list {
		if slices.Contains(list[i].Errors, "*") {
			list[i].Errors = []string{"*"}
		}
	}
	return list
}

// lines formats the preview as lines of text.
func (p *deliveryPreview) lines() []string {
	lines := []string{"return path <" + p.ReturnPath + ">"}
	if p.Recipient != "" {
		lines = append(lines, "the transport rewrites the recipient to <"+p.Recipient+">")
	}
	for _, s := range p.Signatures {
		lines = append(lines, "signed: "+s)
	}
	if p.PrepareError != "" {
		lines = append(lines, "cannot prepare the message for sending: "+p.PrepareError)
	}
	for _, r := range p.Retry {
		name := "retry rule " + r.Rule
		steps := strings.Join(r.Steps, ", ")
		if r.Rule == "" {
			name = "default retry schedule"
		}
		if steps == "" {
			steps = "the first failure is final"
		}
		lines = append(lines, fmt.Sprintf("%s for %s: %s", name, strings.Join(r.Errors, ", "), steps))
	}
	return lines
}
