package compile

import (
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"slices"

	"quorumta/config"
	"quorumta/delivery/dsn"
	"quorumta/delivery/recipient"
	"quorumta/mail"
)

// DSN compiles the DSN settings of f. Template errors are strict.ConfigErrors.
func DSN(f *config.File, log *slog.Logger) (*dsn.Builder, error) {
	d := f.DSN
	b := &dsn.Builder{
		Hostname: f.Hostname, Postmaster: mail.Address(f.Postmaster), MaxBodyBytes: int64(d.MaxBody), Return: mail.ReturnHeaders,
		BounceCopyTo: mail.Address(d.CopyTo), DoubleBounces: d.DoubleBounce == "postmaster" || d.DoubleBounce == "alert", Log: log,
	}
	getsWarnings := func(c config.AlertChannel) bool { return c.Severity != "critical" }
	// An alert can replace the double bounce only if undelivered mail is retained and a channel receives warnings.
	b.OmitOwnDoubleBounces = d.DoubleBounce == "alert" && f.Keep.Undelivered > 0 && slices.ContainsFunc(f.Alerts.Channels, getsWarnings)
	if d.Return == "full" {
		b.Return = mail.ReturnFull
	}
	var dir fs.FS
	if d.Templates != "" {
		dir = os.DirFS(d.Templates)
	}
	var err error
	b.Templates, err = dsn.NewTemplates(dir)
	if err != nil {
		return nil, f.ErrorAt("dsn.templates", err.Error())
	}
	if d.ReturnEdited {
		b.Editor = &dsn.Editor{PolicyInput: recipient.PolicyVariables}
		b.Editor.Edits, err = HeaderEdits(f)
		if err != nil {
			return nil, err
		}
		b.Editor.Rewrites, err = Rewrites(f)
		if err != nil {
			return nil, err
		}
	}
	if d.WarnIf != "" {
		b.Rules.WarnIf, err = f.Env().ReportCondition(d.WarnIf)
		if err != nil {
			return nil, fmt.Errorf("dsn.warn_if: %w", err)
		}
	}
	for _, l := range d.Language {
		rule := dsn.Rule{Name: l.Name, Language: l.Use}
		rule.If, err = f.Env().ReportCondition(l.If)
		if err != nil {
			return nil, fmt.Errorf("dsn.language rule %s: %w", l.Name, err)
		}
		b.Rules.Languages = append(b.Rules.Languages, rule)
	}
	for _, s := range d.Suppress {
		rule := dsn.Rule{Name: s.Name}
		rule.If, err = f.Env().ReportCondition(s.If)
		if err != nil {
			return nil, fmt.Errorf("dsn.suppress rule %s: %w", s.Name, err)
		}
		b.Rules.Suppress = append(b.Rules.Suppress, rule)
	}
	return b, nil
}
