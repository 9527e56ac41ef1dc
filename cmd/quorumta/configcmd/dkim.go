package configcmd

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"quorumta/cmd/quorumta/cli"
	"quorumta/config"
	"quorumta/config/value"
	"quorumta/internal/textfile"
	"quorumta/mail"
	"quorumta/node/setup"
	"quorumta/policy"
)

// DKIMCommands holds the subcommands of "quorumta dkim".
type DKIMCommands struct {
	Create dkimCreateCmd `cmd:"" help:"Create a DKIM key and a rule that signs with it, and print the DNS record to publish." example:"quorumta dkim create corp.example\nquorumta dkim create corp.example --selector ed1 --algorithm ed25519"`
	List   dkimListCmd   `cmd:"" help:"Print the DNS records of the DKIM keys." example:"quorumta dkim list corp.example"`
	Remove dkimRemoveCmd `cmd:"" help:"Stop signing with a DKIM key, and remove it from the configuration." example:"quorumta dkim remove corp.example s20260115"`
}

// signingRule is a dkim rule whose domain, selector and key file are constants.
type signingRule struct {
	Rule     string `json:"rule"`
	Domain   string `json:"domain"`
	Selector string `json:"selector"`
	Staged   bool   `json:"staged"`
	// Record is the line of a zone file that publishes the key.
	Record string `json:"record,omitempty"`
	file   string
}

// signingRules returns the constant rules for a domain, or for all if it is "", and the names of the rules that
// depend on the message.
func (d *draft) signingRules(domain string) (constant []signingRule, computed []string) {
	for i, x := range d.file.DKIM {
		r := signingRule{Rule: x.Name, Domain: constantValue(x.Domain), Selector: constantValue(x.Selector), Staged: x.Staged}
		r.file, _ = d.fileOf(fmt.Sprintf("dkim[%d].key", i))
		if r.Domain != "" && domain != "" && r.Domain != domain {
			continue
		}
		if r.Domain == "" || r.Selector == "" || r.file == "" {
			computed = append(computed, x.Name)
		} else {
			constant = append(constant, r)
		}
	}
	return constant, computed
}

// constantValue returns the lowercase value of an expression, or "" unless that is a constant.
func constantValue(expression string) string {
	if shapes := policy.Shapes(expression, nil); len(shapes) == 1 && len(shapes[0].Constants) == 1 {
		return strings.ToLower(shapes[0].Constants[0])
	}
	return ""
}

// readKey returns the key of r in PEM.
func (d *draft) readKey(r signingRule) ([]byte, error) {
	if filepath.IsAbs(r.file) {
		return textfile.ReadPEM(r.file)
	}
	content, err := d.root.ReadFile(r.file)
	return textfile.DecodePEM(content), err
}

// loadRecord reads the key of r and sets its record.
func (d *draft) loadRecord(r *signingRule) error {
	content, err := d.readKey(*r)
	if err == nil {
		r.Record, err = setup.SigningKey{Domain: r.Domain, Selector: r.Selector, PEM: content}.Record()
	}
	if err != nil {
		return fmt.Errorf("cannot read the key of rule %s: %w", r.Rule, err)
	}
	return nil
}

// parseDomain parses the domain argument of a command.
func parseDomain(text string) (string, error) {
	domain, err := setup.ParseSigningDomain(text)
	if err != nil {
		return "", cli.UsageError{Text: err.Error()}
	}
	return domain, nil
}

// keyResult is the JSON output of the commands that create or remove a key.
type keyResult struct {
	signingRule
	cli.ChangeResult
}

type dkimCreateCmd struct {
	SourceFlags
	Domain    string `arg:"" help:"Domain of the From addresses to sign. Subdomains need their own keys."`
	Selector  string `help:"Name under which the key is published in DNS. Default: today's date, as in s20260115." placeholder:"NAME"`
	Algorithm string `help:"Type of the key: rsa or ed25519. Many receivers cannot verify ed25519, so use it only in addition to rsa." enum:"rsa,ed25519" default:"rsa"`
	Staged    *bool  `help:"Sign with the key only once its record is published. Default: only if other rules may already sign for the domain." negatable:""`
	Ensure    bool   `help:"If the domain has a key, with the given --selector if there is one, only print its record."`
}

// Help implements kong.HelpProvider.
func (*dkimCreateCmd) Help() string {
	return "The rule signs bounces and the mail of your own clients, including those that you add later. " + whereToRunHelp
}

// Run creates a key and its rule, and prints the record.
func (c *dkimCreateCmd) Run(ctx context.Context, s cli.Streams) error {
	domain, err := parseDomain(c.Domain)
	if err != nil {
		return err
	}
	c.Selector = strings.ToLower(c.Selector)
	if c.Selector != "" && !value.IsHostName(c.Selector) {
		return cli.UsageError{Text: fmt.Sprintf("--selector %q: use letters, digits, hyphens and dots", c.Selector)}
	}
	d, err := c.edit(ctx)
	if err != nil {
		return err
	}
	defer d.close()
	existing, computed := d.signingRules(domain)
	i := slices.IndexFunc(existing, func(r signingRule) bool { return r.Selector == c.Selector || (c.Ensure && c.Selector == "") })
	var r keyResult
	switch {
	case i < 0:
		r.ChangeResult = cli.ResultIfChanged(true)
		r.signingRule, err = c.create(d, domain, existing, len(existing)+len(computed) > 0)
		if err == nil {
			err = d.commit(ctx, s.Err)
		}
	case c.Ensure:
		r = keyResult{existing[i], cli.ResultIfChanged(false)}
		err = d.loadRecord(&r.signingRule)
		fmt.Fprintln(s.Err, cli.UnchangedPrefix, domain, "has a key with the selector", r.Selector)
	default:
		err = fmt.Errorf("%s already has a key with the selector %s; choose another --selector, or print its record with quorumta dkim list", domain, c.Selector)
	}
	switch {
	case err != nil:
		return err
	case c.JSON:
		return cli.PrintJSON(s.Out, r)
	case r.Staged:
		fmt.Fprintf(s.Err, "the key is used once you have published this DNS record; check it with quorumta test domain %s\n", domain)
	default:
		fmt.Fprintf(s.Err, "publish this DNS record, and check it with quorumta test domain %s\n", domain)
	}
	_, err = fmt.Fprintln(s.Out, r.Record)
	return err
}

// create adds a new key and its rule to the draft. existing holds the domain's rules, and staged is the default of
// --staged.
func (c *dkimCreateCmd) create(d *draft, domain string, existing []signingRule, staged bool) (r signingRule, err error) {
	key := setup.SigningKey{Domain: domain, Selector: c.Selector}
	isTaken := func() bool { // a key without a rule may still be published
		_, err := d.root.Lstat(key.File())
		return err == nil || slices.ContainsFunc(existing, func(r signingRule) bool { return r.Selector == key.Selector })
	}
	if c.Selector == "" {
		today := setup.DefaultSelector(time.Now())
		key.Selector = today
		for n := 2; isTaken(); n++ {
			key.Selector = fmt.Sprint(today, "-", n)
		}
	} else if isTaken() {
		return r, fmt.Errorf("%s already exists; choose another --selector", key.File())
	}
	if c.Algorithm == "ed25519" {
		err = key.GenerateEd25519()
	} else {
		err = key.GenerateRSA()
	}
	if c.Staged != nil {
		staged = *c.Staged
	}
	if err == nil {
		d.text, err = config.AppendEntry(d.text, "dkim", key.Rule(staged))
	}
	if err != nil {
		return r, err
	}
	d.secrets[key.File()] = key.PEM
	r = signingRule{Rule: key.Name(), Domain: domain, Selector: key.Selector, Staged: staged}
	r.Record, err = key.Record()
	return r, err
}

type dkimListCmd struct {
	SourceFlags
	Domain string `arg:"" optional:"" help:"Show only the keys of this domain."`
}

// Run prints the records of the keys.
func (c *dkimListCmd) Run(s cli.Streams) (err error) {
	if c.Domain != "" {
		c.Domain, err = parseDomain(c.Domain)
		if err != nil {
			return err
		}
	}
	d, err := c.read()
	if err != nil {
		return err
	}
	defer d.close()
	keys, computed := d.signingRules(c.Domain)
	for i := range keys {
		if err := d.loadRecord(&keys[i]); err != nil {
			return err
		}
	}
	for _, name := range computed {
		fmt.Fprintf(s.Err, "the key of rule %s depends on the message; to see its record, run quorumta test domain DOMAIN\n", name)
	}
	if c.JSON {
		return cli.PrintJSON(s.Out, map[string][]signingRule{"keys": append([]signingRule{}, keys...)})
	}
	if len(keys)+len(computed) == 0 {
		fmt.Fprintln(s.Err, "there are no keys; create one with quorumta dkim create DOMAIN")
	}
	for _, k := range keys {
		if _, err := fmt.Fprintln(s.Out, k.Record); err != nil {
			return err
		}
	}
	return nil
}

type dkimRemoveCmd struct {
	SourceFlags
	Domain   string `arg:"" help:"Domain of the key."`
	Selector string `arg:"" help:"Selector of the key: the part of its DNS name before \"._domainkey\"."`
	Force    bool   `help:"Remove the key even if its staged successor is not known to be published, which leaves mail unsigned."`
	cli.EnsureFlag
}

// Help implements kong.HelpProvider.
func (*dkimRemoveCmd) Help() string {
	return "The domain's staged keys that are published stop being staged. Keep the DNS record for a week, so that mail in transit can still be verified. " + whereToRunHelp
}

// Run removes the rules that sign with a key.
func (c *dkimRemoveCmd) Run(ctx context.Context, s cli.Streams) error {
	domain, err := parseDomain(c.Domain)
	if err != nil {
		return err
	}
	d, err := c.edit(ctx)
	if err != nil {
		return err
	}
	defer d.close()
	rules, computed := d.signingRules(domain)
	r := keyResult{signingRule{Domain: domain, Selector: strings.ToLower(c.Selector)}, cli.ResultIfChanged(false)}
	var others []signingRule
	for _, x := range rules {
		if x.Selector != r.Selector {
			others = append(others, x)
			continue
		}
		d.text, err = config.RemoveEntry(d.text, "dkim", x.Rule)
		if err != nil {
			return err
		}
		r = keyResult{x, cli.ResultIfChanged(true)}
	}
	text := fmt.Sprintf("removed the key %s of %s; keep its DNS record for a week", r.Selector, domain)
	switch {
	case r.Changed > 0:
		d.discardIfUnused(r.file)
		err = c.commitRemoval(ctx, s, d, r.signingRule, others, len(computed) > 0)
	case c.Ensure:
		text = fmt.Sprintf("%s %s has no key with the selector %s", cli.UnchangedPrefix, domain, r.Selector)
	default:
		err = fmt.Errorf("%s has no key with the selector %s; quorumta dkim list shows all keys", domain, r.Selector)
	}
	if err != nil {
		return err
	}
	if c.JSON {
		return cli.PrintJSON(s.Out, r)
	}
	_, err = fmt.Fprintln(s.Out, text)
	return err
}

// commitRemoval commits the removal of a key, unless that would interrupt signing in the middle of a rotation. others
// holds the domain's remaining keys, and hasComputed is set if further rules may sign for it. If the removed key was in
// use, or no other is, it first activates the staged keys that are published.
func (c *dkimRemoveCmd) commitRemoval(ctx context.Context, s cli.Streams, d *draft, removed signingRule, others []signingRule, hasComputed bool) error {
	staged := slices.DeleteFunc(slices.Clone(others), func(r signingRule) bool { return !r.Staged })
	signed := len(staged) < len(others)
	if signed && removed.Staged { // the key in use stays
		staged = nil
	}
	activated, reasons, err := d.activateSuccessors(ctx, staged)
	if err != nil {
		return err
	}
	signed = signed || activated
	if !signed && len(staged) > 0 && !c.Force {
		return fmt.Errorf("nothing was changed, because mail from %s could be left unsigned: %s; check with quorumta test domain %[1]s, or use --force",
			removed.Domain, strings.Join(reasons, "; "))
	}
	if err := d.commit(ctx, s.Err); err != nil {
		return err
	}
	for _, reason := range reasons {
		fmt.Fprintln(s.Err, mail.Printable(reason))
	}
	if !signed && !hasComputed {
		fmt.Fprintf(s.Err, "mail from %s is now unsigned until it has a published key; check with quorumta test domain %[1]s\n", removed.Domain)
	}
	return nil
}

// discardIfUnused marks a file with a relative path as obsolete, unless the draft's text may still refer to it.
func (d *draft) discardIfUnused(name string) {
	f, err := config.DecodeLeniently(nil, d.text, d.file.Path(), "")
	if err == nil && filepath.IsLocal(name) && !slices.ContainsFunc(f.FileRefs(), func(n config.FileRef) bool {
		written := filepath.Clean(n.ConfiguredPath)
		return written == name || written == "." || strings.HasPrefix(name, written+"/") || n.Path == filepath.Join(filepath.Dir(f.Path()), name)
	}) {
		d.obsolete = append(d.obsolete, name)
	}
}
