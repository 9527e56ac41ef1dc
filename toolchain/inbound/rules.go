package inbound

import (
	"fmt"

	"quorumta/config"
	"quorumta/mail"
	"quorumta/policy"
	"quorumta/smtp"
	"quorumta/toolchain/compile"
	"quorumta/toolchain/relaycheck"
)

// Rules compiles the policy stages, priorities, rewrites and return paths of f. They have no sources and no rate limits.
func Rules(f *config.File) (smtp.Policy, error) {
	p := smtp.Policy{Env: f.Env(), Applications: f.ApplicationSet(), TrustedTraceNetwork: trustedNetwork(f)}
	var err error
	p.ReturnPaths, err = compile.ReturnPaths(f)
	if err != nil {
		return p, err
	}
	p.Rewrites, err = compile.Rewrites(f)
	if err != nil {
		return p, err
	}
	if f.Keep.Subjects != "" && !f.Cluster.Witness {
		p.RecordSubjectIf, err = f.Env().Condition(f.Keep.Subjects, config.SubjectVariableGroups()...)
		if err != nil {
			return p, fmt.Errorf("keep.subjects: %w", err)
		}
	}
	for _, r := range f.Priorities {
		c, err := f.Env().Condition(r.If, config.PriorityVariableGroups()...)
		if err != nil {
			return p, fmt.Errorf("priority rule %s: %w", r.Name, err)
		}
		p.Priorities = append(p.Priorities, smtp.PriorityRule{Name: r.Name, If: c, Priority: mail.Priority(r.Priority)})
	}
	rcpt, err := compile.Stage(f, f.Policy.RCPT)
	if err != nil {
		return p, err
	}
	p.Rcpt = smtp.Rules(rcpt)
	connect, err := compile.Stage(f, f.Policy.Connect, config.ConnectVariableGroups()...)
	if err != nil {
		return p, err
	}
	if len(connect) > 0 {
		p.Connect = smtp.Rules(connect)
	}
	content, err := compile.Stage(f, f.Policy.Content, policy.ContentStageGroups()...)
	if len(content) > 0 {
		p.Content = smtp.ContentRules(content)
	}
	p.Clients = relaycheck.NewClients(f, connect, rcpt, content)
	p.ExpectedApplications = f.ExpectedApplications()
	return p, err
}

// trustedNetwork returns the network whose trace contexts are trusted: "trusted" unless it is undefined or
// empty, otherwise "loopback" on the same condition, otherwise "".
func trustedNetwork(f *config.File) string {
	for _, name := range []string{"trusted", "loopback"} {
		if n := f.Nets[name]; n != nil && (len(n.List)+len(n.Include) > 0 || n.File != "") {
			return name
		}
	}
	return ""
}

// limits returns the SMTP limits of f.
func limits(f *config.File) smtp.Limits {
	l := f.Limits
	return smtp.Limits{
		MaxMessageBytes: int64(l.MessageSize), Recipients: l.Recipients,
		Connections: l.Connections, PerClient: l.PerClient, PerOwnClient: f.MaxConnectionsPerOwnClient(), MaxReceivedFields: l.ReceivedHeaders,
	}
}
