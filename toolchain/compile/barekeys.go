package compile

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"quorumta/config"
	"quorumta/mail"
	"quorumta/policy"
	"quorumta/smtp/rules"
)

// bareKeyTimeout limits each query that decides whether a bare key applies. Tables also have their own timeout.
const bareKeyTimeout = time.Minute

// errDomainUnknown defers mail whose alias depends on a table that has failed.
var errDomainUnknown = errors.New("cannot determine whether the recipient's domain is ours, because a table of the policy rules has failed")

// ownDomains finds the domains to which every redirect router applies its bare keys: those without a domain. It uses
// only the settings that all nodes share, so that the result is the same on whichever node delivers.
type ownDomains struct {
	env     *policy.Env
	clients *rules.Clients
	// listeners holds the names that the rules may tell apart, and "" for all others.
	listeners []string
	// qualify maps the name of a router to its qualify_domain.
	qualify map[string]string
	// derivedVars returns the variables that rules derive from the recipient.
	derivedVars func() []string
}

// newOwnDomains compiles the policy of f.
func newOwnDomains(f *config.File) (*ownDomains, error) {
	connect, connectErr := Stage(f, f.Policy.Connect, config.ConnectVariableGroups()...)
	rcpt, rcptErr := Stage(f, f.Policy.RCPT)
	o := &ownDomains{env: f.Env(), clients: &rules.Clients{Connect: connect, Rcpt: rcpt}, listeners: namedListeners(f), qualify: map[string]string{}}
	o.derivedVars = sync.OnceValue(func() []string { return derivedVariables(f, "rcpt") })
	for i := range f.Routers {
		if r := &f.Routers[i]; r.Redirect != nil {
			o.qualify[r.Name] = mail.Fold(r.Redirect.QualifyDomain)
		}
	}
	return o, errors.Join(connectErr, rcptErr)
}

// namedListeners returns "" and the strings with which the rules may compare client.listener.
func namedListeners(f *config.File) []string {
	names := []string{""}
	z := f.Env().NewAnalyzer()
	for _, r := range slices.Concat(f.Policy.Connect, f.Policy.RCPT) {
		for _, expr := range ruleExpressions(&r) {
			if !strings.Contains(expr, "listener") { // an analysis is slow
				continue
			}
			analysis := z.Analyze(expr)
			if !analysis.Uses("client.listener") {
				continue
			}
			names = append(names, analysis.Literals...)
			for name, list := range f.Lists {
				if analysis.Uses("lists." + name) {
					names = append(names, list.List[:min(len(list.List), maxListedListeners)]...)
				}
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// maxListedListeners limits the entries of one list that are tried as names of listeners.
const maxListedListeners = 16

// forRouter returns the value of route.Redirect.TakesBareKeys for a router with the given compiled condition.
func (o *ownDomains) forRouter(f *config.File, r *config.Router, condition *policy.Condition) func(context.Context, *policy.Input) (bool, error) {
	testsRecipient := dependsOn(f, r.If, "rcpt")
	derivedVars := o.derivedVars()
	name := r.Name
	return func(ctx context.Context, input *policy.Input) (bool, error) {
		if o.isLocal(name, input) {
			return true, nil
		}
		var conditionErr error
		if testsRecipient {
			var selected bool
			selected, conditionErr = selectsRecipient(ctx, condition, input, derivedVars)
			if selected {
				return true, nil
			}
		}
		inbound, err := o.isInbound(ctx, input)
		if inbound {
			return true, nil
		}
		return false, errors.Join(conditionErr, err)
	}
}

// isLocal reports whether the recipient's domain is a host name of ours, or the qualify_domain of the named router or of
// the one whose alias has led to the recipient.
func (o *ownDomains) isLocal(router string, f *policy.Input) bool {
	domain := mail.Fold(f.Rcpt.Domain)
	if domain == "" || domain == o.qualify[router] || o.env.IsHostname(domain) {
		return true
	}
	return len(f.Ancestors) > 0 && domain == o.qualify[f.Ancestors[0].Router]
}

// isInbound reports whether the rules accept mail for the recipient's domain from the internet. They may refuse the
// recipient itself, as they would an internal list.
func (o *ownDomains) isInbound(ctx context.Context, f *policy.Input) (bool, error) {
	addresses := []mail.Address{f.Rcpt, {Local: "postmaster", Domain: f.Rcpt.Domain}}
	for _, a := range f.Ancestors {
		if a.Address.Domain == f.Rcpt.Domain {
			addresses = append(addresses, a.Address)
		}
	}
	queries := policy.NewLiveLookupCache(ctx, bareKeyTimeout, func(context.Context) (string, error) { return "", nil })
	accepted := slices.ContainsFunc(addresses, func(rcpt mail.Address) bool {
		return slices.ContainsFunc(o.listeners, func(listener string) bool { return o.clients.AcceptsInbound(rcpt, listener, queries) })
	})
	if queries.LookupFailed() {
		return false, errDomainUnknown
	}
	return accepted, nil
}

// selectsRecipient reports whether a condition that holds for f does so because of the recipient, in that it fails for
// an unknown one. One that merely excludes some recipients selects nobody. derivedVars are the variables that rules
// derive from the recipient.
func selectsRecipient(ctx context.Context, condition *policy.Condition, f *policy.Input, derivedVars []string) (bool, error) {
	unknown := *f
	unknown.Rcpt = unknownRecipient()
	unknown.Data = ""
	unknown.Ancestors = nil
	unknown.Queries = policy.NewQueryCache(ctx, bareKeyTimeout, nil)
	for _, name := range derivedVars {
		unknown.Vars = unknown.Vars.With(name, "")
	}
	matches, err := condition.Eval(&unknown)
	if err != nil || !matches {
		return err == nil, err
	}
	// The condition may hold for the client or the sender, and name the recipient as well.
	anonymous := policy.Input{Rcpt: unknown.Rcpt, Queries: unknown.Queries}
	matches, err = condition.Eval(&anonymous)
	if err != nil || matches {
		return false, nil // the condition needs the rest of the mail
	}
	anonymous.Rcpt = f.Rcpt
	return condition.Eval(&anonymous)
}

// unknownRecipient returns an address that no configuration names.
func unknownRecipient() mail.Address {
	return mail.Address{Local: "anybody", Domain: "elsewhere.invalid"}
}
