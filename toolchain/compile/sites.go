package compile

import (
	"fmt"
	"log/slog"
	"regexp"
	"time"

	"quorumta/config"
	"quorumta/config/value"
	"quorumta/delivery/limit"
	"quorumta/policy"
)

// Sites compiles the per-destination limits of f, or returns nil if there are none. A rule whose condition
// fails at run time is applied, since it is a limit, and the error is logged.
func Sites(f *config.File, log *slog.Logger) (limit.Rules, error) {
	type site struct {
		condition *policy.SiteCondition
		rule      *limit.Rule // outlives a reload, so it must not share memory with the condition
		address   bool
	}
	var all []site
	for _, s := range f.Sites {
		c, err := f.Env().SiteCondition(s.If)
		if err != nil {
			return nil, fmt.Errorf("site rule %s: %w", s.Name, err)
		}
		all = append(all, site{c, &limit.Rule{
			Name: s.Name, Patterns: replyPatterns(s.Replies), Connections: s.Connections, PerNode: s.PerNode,
			MessagesPerMinute: s.MessagesPerMinute, MessagesPerHour: s.MessagesPerHour, RecipientsPerMinute: s.RecipientsPerMinute,
			MessagesPerConnection: s.MessagesPerConnection, RecipientsPerMessage: s.RecipientsPerMessage,
		}, s.Per == "address"})
	}
	if len(all) == 0 {
		return nil, nil
	}
	return func(dest limit.Destination) (rule, address *limit.Rule) {
		input := &policy.SiteInput{Key: dest.Key, Hosts: dest.Hosts, Address: dest.Address, Router: dest.Router, Domain: dest.Domain}
		for i := range all {
			found := &rule
			if all[i].address {
				found = &address
			}
			if *found != nil {
				continue
			}
			matches, err := all[i].condition.Eval(input)
			if err != nil {
				log.Error("failed to evaluate the condition of a site rule; applying the rule anyway", "rule", all[i].rule.Name, "site", dest.Key, "error", err)
			}
			if matches || err != nil {
				*found = all[i].rule
			}
		}
		return rule, address
	}, nil
}

// replyPatterns compiles the reply patterns of a site rule, which must already be validated.
func replyPatterns(list []value.SiteReply) []limit.Pattern {
	var all []limit.Pattern
	for _, r := range list {
		all = append(all, limit.Pattern{
			Match: regexp.MustCompile(r.Match), Duration: time.Duration(r.For),
			Suspend: r.Action == "suspend", Connections: r.To, Factor: r.Factor, Pool: r.Pool,
		})
	}
	return all
}
