package domaincheck

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"quorumta/admin/api"
	"quorumta/dns"
)

// The values of api.DomainFinding.Check.
const (
	checkSetup = "setup"
	checkSPF   = "spf"
	checkPTR   = "ptr"
	checkEHLO  = "ehlo"
	checkDKIM  = "dkim"
	checkDMARC = "dmarc"
	checkMX    = "mx"
	checkSTS   = "mta-sts"
	checkTLSA  = "tlsa"
)

// checks lists the checks in the order of the report.
var checks = []string{checkSetup, checkSPF, checkPTR, checkEHLO, checkDKIM, checkDMARC, checkMX, checkSTS, checkTLSA}

// finding is an api.DomainFinding under construction.
type finding api.DomainFinding

// newFinding returns a finding with a formatted text.
func newFinding(result api.DomainResult, check, format string, args ...any) finding {
	return finding{Check: check, Result: result, Text: fmt.Sprintf(format, args...)}
}

// passedFinding returns a finding that needs no action.
func passedFinding(check, format string, args ...any) finding {
	return newFinding(api.DomainOK, check, format, args...)
}

// warningFinding returns a finding about something that few servers object to.
func warningFinding(check, format string, args ...any) finding {
	return newFinding(api.DomainWarning, check, format, args...)
}

// errorFinding returns an error.
func errorFinding(check, format string, args ...any) finding {
	return newFinding(api.DomainError, check, format, args...)
}

// unknownFinding returns a finding about something that the nodes cannot know.
func unknownFinding(check, format string, args ...any) finding {
	return newFinding(api.DomainUnknown, check, format, args...)
}

// temporaryFinding returns a finding about something that a later check may know.
func temporaryFinding(check, format string, args ...any) finding {
	f := unknownFinding(check, format, args...)
	f.Temporary = true
	return f
}

// lookupFailureFinding returns the finding for a failed lookup.
func lookupFailureFinding(check, kind, name string, err error) finding {
	return temporaryFinding(check, "The %s lookup for %s failed: %s.", kind, name, dns.FailureReason(err))
}

// isLookupFailure reports whether err is a failed lookup, as opposed to an answer.
func isLookupFailure(err error) bool {
	return err != nil && !errors.Is(err, dns.ErrNotFound) && !errors.Is(err, dns.ErrNoData)
}

// errorIf returns f as an error if serious is set, and as a warning otherwise.
func (f finding) errorIf(serious bool) finding {
	f.Result = api.DomainWarning
	if serious {
		f.Result = api.DomainError
	}
	return f
}

// forNodes returns f for the given nodes.
func (f finding) forNodes(nodes ...string) finding {
	f.Nodes = slices.Clone(nodes)
	return f
}

// withAdvice returns f with more advice.
func (f finding) withAdvice(sentences ...string) finding {
	f.Advice = strings.TrimSpace(f.Advice + " " + strings.Join(sentences, " "))
	return f
}

// withReplacement returns f with records to remove and to add. A record that is in both lists stays as it is.
func (f finding) withReplacement(remove []dns.Record, add ...dns.Record) finding {
	f.Remove = slices.Clip(f.Remove)
	f.Add = slices.Clip(f.Add)
	for _, r := range remove {
		if !slices.Contains(add, r) {
			f.Remove = append(f.Remove, api.DNSRecord(r))
		}
	}
	for _, r := range add {
		if !slices.Contains(remove, r) {
			f.Add = append(f.Add, api.DNSRecord(r))
		}
	}
	return f
}

// withoutProposal returns f without its records and the advice that introduces them.
func (f finding) withoutProposal() finding {
	return finding{Check: f.Check, Result: f.Result, Temporary: f.Temporary, Text: f.Text, Nodes: f.Nodes}
}

// withCNAMENote returns f with a note if the lookup of name has followed a CNAME, so that its records are for another name.
func (f finding) withCNAMENote(name string, origin dns.Origin) finding {
	if origin.Name == name || len(f.Add)+len(f.Remove) == 0 {
		return f
	}
	return f.withAdvice(name + " is an alias (CNAME) of " + origin.Name + ". If you do not control that name, replace the alias with the new record.")
}

// newReport sorts the findings, merges those that differ only in their nodes, and lists each record only once.
func newReport(domain string, nodes []string, findings []finding) *api.DomainReport {
	r := &api.DomainReport{Domain: domain, Nodes: nodes, Findings: []api.DomainFinding{}}
	order := func(a, b finding) int {
		return cmp.Or(slices.Index(checks, a.Check)-slices.Index(checks, b.Check), cmp.Compare(a.Text, b.Text), cmp.Compare(a.Result, b.Result))
	}
	slices.SortStableFunc(findings, order)
	listed := map[api.DNSRecord]bool{}
	takeUnlisted := func(records []api.DNSRecord) []api.DNSRecord {
		return slices.DeleteFunc(slices.Clone(records), func(x api.DNSRecord) bool {
			repeated := listed[x]
			listed[x] = true
			return repeated
		})
	}
	for i, f := range findings {
		if i == 0 || order(findings[i-1], f) != 0 {
			r.Findings = append(r.Findings, api.DomainFinding{
				Check: f.Check, Result: f.Result, Temporary: f.Temporary, Text: f.Text, Advice: f.Advice, Policy: f.Policy,
			})
		}
		last := &r.Findings[len(r.Findings)-1]
		last.Nodes = slices.Compact(slices.Sorted(slices.Values(append(last.Nodes, f.Nodes...))))
		last.Remove = append(last.Remove, takeUnlisted(f.Remove)...)
		last.Add = append(last.Add, takeUnlisted(f.Add)...)
	}
	for _, f := range r.Findings {
		r.Incomplete = r.Incomplete || f.Temporary
		switch f.Result {
		case api.DomainError:
			r.Errors++
		case api.DomainWarning:
			r.Warnings++
		case api.DomainUnknown:
			r.Unknown++
		}
	}
	return r
}
