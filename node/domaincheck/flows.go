package domaincheck

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
	"strings"
	"time"

	"quorumta/config"
	"quorumta/delivery/outgoing"
	"quorumta/dns"
	"quorumta/mail"
	"quorumta/policy"
)

// sample is one message that stands for a class of mail. Its Known variables hold for the whole class.
type sample struct {
	policy.PartialEvaluator
	bounce bool
	author mail.Address
}

// withKnown returns a copy of s in which more variables count as known.
func (s sample) withKnown(known ...string) sample {
	s.KnownVariables = slices.Concat(s.KnownVariables, known)
	return s
}

// addFlows adds the flows of the domain's mail and of the node's bounces.
func (p *profiler) addFlows(ctx context.Context) {
	from := mail.Address{Local: "postmaster", Domain: p.domain}
	to := mail.Address{Local: "anybody", Domain: "elsewhere.invalid"}
	env := p.File.Env()
	p.addRoutes(ctx, sample{author: from,
		Env: env, KnownVariables: []string{"sender.domain", "message.report"},
		Input: &policy.Input{ClientIP: netip.AddrFrom4([4]byte{127, 0, 0, 1}), Sender: from, Rcpt: to, Recipients: 1}})
	p.addRoutes(ctx, sample{bounce: true, author: p.BounceAuthor(),
		Env: env, KnownVariables: []string{"client", "sender", "message.report", "message.application"},
		Input: &policy.Input{IsDSN: true, Rcpt: to, Recipients: 1}})
}

// addRoutes adds a flow for each MX router that may take the mail, and for each smarthost that may take it if the
// recipient is in an arbitrary domain. Fixed hosts for particular domains are not judged by public DNS.
func (p *profiler) addRoutes(ctx context.Context, s sample) {
	initialFlowCount := len(p.Flows)
	named := p.applicationRouters(s)
	for i := range p.File.Routers {
		if r := &p.File.Routers[i]; named[r.Name] {
			p.addApplicationRoute(ctx, s, r)
		}
	}
	reachesRouter := true // whether mail for an arbitrary domain gets as far as this router
	for i := range p.File.Routers {
		r := &p.File.Routers[i]
		canMatch, canBeFalse := s.EvalCondition(r.If)
		if !canMatch {
			continue
		}
		isFinal := len(r.Prefix)+len(r.Suffix) == 0 && !r.Unseen && !r.PassOnTimeout && !canPass(r.HostFindFailed) && !canPass(r.Self)
		hosts, isComputed := p.smarthosts(r, s)
		if matchesArbitraryDomain, mayNotMatch := s.withKnown("rcpt.domain").EvalCondition(r.If); reachesRouter &&
			matchesArbitraryDomain && len(hosts)+len(r.Upstreams) > 0 {
			if !named[r.Name] {
				p.addSmarthostFlows(ctx, s, r, hosts)
			}
			reachesRouter = mayNotMatch || !isFinal
		}
		if !named[r.Name] {
			p.addDirectFlow(ctx, s, r)
		}
		if delivers := r.MX != nil || r.Accept != "" || len(r.Upstreams) > 0 || (len(r.Hosts) > 0 && !isComputed); delivers && isFinal && !canBeFalse {
			break
		}
	}
	if len(p.Flows) == initialFlowCount && !s.bounce {
		p.addFinding(unknownFinding(checkSetup, "No router delivers this domain's mail to arbitrary other domains, so no source address was checked."))
		p.addFlow(ctx, s, &config.Router{}, "smtp", []source{{Smarthost: true}})
	}
}

// applicationRouters returns the names of the routers of the applications that may send the sample. Bounces use none.
func (p *profiler) applicationRouters(s sample) map[string]bool {
	named := map[string]bool{}
	for _, e := range p.File.ApplicationSet().Entries() {
		if !s.bounce && e.Router != "" && e.Senders.AllowsDomain(p.domain, s.Env.IsHostname) {
			named[e.Router] = true
		}
	}
	return named
}

// addApplicationRoute adds the flows of a router that an application names, wherever it stands.
func (p *profiler) addApplicationRoute(ctx context.Context, s sample, r *config.Router) {
	hosts, _ := p.smarthosts(r, s)
	p.addSmarthostFlows(ctx, s, r, hosts)
	p.addDirectFlow(ctx, s, r)
}

// addDirectFlow adds the flow through r if it delivers to MX hosts.
func (p *profiler) addDirectFlow(ctx context.Context, s sample, r *config.Router) {
	if transport := cmp.Or(r.Transport, "smtp"); r.MX != nil && p.smtpSettings(transport) != nil {
		p.addFlow(ctx, s, r, transport, p.sources(s, transport))
	}
}

// canPass reports whether a router's action leaves the recipient to a later router.
func canPass(action string) bool { return action == "pass" || action == "decline" }

// smarthosts returns the hosts and fallback hosts of r as they are configured, without the templates that evaluate to
// an empty string for the sample. isComputed reports whether any host, even an omitted one, contains an expression.
func (p *profiler) smarthosts(r *config.Router, s sample) (hosts []string, isComputed bool) {
	for _, host := range append(slices.Concat(r.Hosts...), r.Fallback...) {
		if config.HasExpression(host) {
			isComputed = true
			// A template that cannot be evaluated may still yield a host, so it is kept.
			if template, err := s.Env.Template(host, config.RouterVariableGroups()...); err == nil {
				if value, err := template.Eval(s.Input); err == nil && strings.TrimSpace(value) == "" {
					continue
				}
			}
		}
		hosts = append(hosts, host)
	}
	return hosts, isComputed
}

// addSmarthostFlows adds a flow for each SMTP transport by which r passes mail to other relays.
func (p *profiler) addSmarthostFlows(ctx context.Context, s sample, r *config.Router, hosts []string) {
	var transports []string
	if len(hosts) > 0 {
		transports = append(transports, r.Transport)
	}
	for i := range r.Upstreams {
		transports = append(transports, r.UpstreamRouter(i).Transport)
	}
	for _, name := range transports {
		name = cmp.Or(name, "smtp")
		if p.smtpSettings(name) != nil {
			p.addFinding(unknownFinding(checkSetup, "Router %s passes mail to a smarthost, whose source addresses, reverse DNS and EHLO name cannot be checked from here.", r.Name).
				withAdvice("Make sure that your SPF record has the entry that the smarthost's operator documents."))
			p.addFlow(ctx, s, r, name, []source{{Smarthost: true}})
		}
	}
}

// addFlow adds the flow of the sample through a router and a transport.
func (p *profiler) addFlow(ctx context.Context, s sample, r *config.Router, transport string, sources []source) {
	f := flow{Bounce: s.bounce, Sources: sources}
	input := outgoing.Input{
		Content:     strings.NewReader("From: <" + s.author.String() + ">\r\n\r\n"),
		PolicyInput: s.Input, From: s.Input.Sender, Transport: transport, Now: time.Now(),
	}
	if r.ErrorsTo != nil && !s.bounce {
		values, complete := s.EvalText(*r.ErrorsTo)
		f.Uncertain = !complete || len(values) != 1
		if f.Uncertain {
			p.addFinding(unknownFinding(checkSPF, "Router %s chooses the envelope sender for each message. Only senders in %s were checked.", r.Name, p.domain))
		} else if from, err := mail.ParseAddress(values[0]); err == nil {
			input.From = from
		}
	}
	sender, err := p.Outgoing.ReturnPath(input)
	author := s.author
	if err == nil {
		author, err = p.Outgoing.Author(ctx, input)
	}
	if err != nil {
		p.addFinding(temporaryFinding(checkSetup, "The sender of mail through router %s cannot be determined: %v.", r.Name, err))
		return
	}
	f.Sender = dns.Canonical(sender.ToASCII().Domain)
	f.Author = dns.Canonical(author.ToASCII().Domain)
	p.addKeys(&f, s, author)
	p.Flows = append(p.Flows, f)
}

// addKeys adds the key of each DKIM rule that can sign the sample's class of mail.
// A rule counts if its condition can be true, even if it matches only some clients.
func (p *profiler) addKeys(f *flow, s sample, author mail.Address) {
	input := *s.Input
	input.Author = func() mail.Address { return author }
	s = s.withKnown("from.domain")
	s.Input = &input
	if s.bounce {
		s = s.withKnown("from")
	}
	for i := range p.Outgoing.Signers {
		rule := &p.Outgoing.Signers[i]
		if canMatch, _ := s.EvalCondition(rule.If.String()); !canMatch {
			continue
		}
		varies := slices.ContainsFunc([]*policy.Text{rule.Domain, rule.Selector, rule.Key}, func(t *policy.Text) bool {
			values, complete := s.EvalText(t.String())
			return !complete || len(values) != 1
		})
		if varies {
			f.Uncertain = true
			p.addFinding(unknownFinding(checkDKIM, "The key of rule %s depends on more than the domain, or on a table that failed. Only its key for %s was checked, if it has one.", rule.Name, author))
		}
		switch key, ok, err := rule.SigningKey(s.Input); {
		case ok:
			f.Keys = append(f.Keys, key)
		case err != nil && !varies:
			p.addFinding(errorFinding(checkDKIM, "Rule %s cannot sign mail from %s, which is therefore deferred: %v.", rule.Name, f.Author, err).
				withAdvice("Install the key on this node and run quorumta apply."))
		}
	}
}
