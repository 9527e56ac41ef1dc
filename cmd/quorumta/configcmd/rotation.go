package configcmd

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"go.yaml.in/yaml/v3"

	"quorumta/config"
	"quorumta/dns"
	"quorumta/security/dkim"
	"quorumta/toolchain/compile"
)

// activateSuccessors clears "staged" on those of the keys that are published, so that they sign regardless of later
// DNS answers. It returns whether there was such a key, and why each of the others stays staged.
func (d *draft) activateSuccessors(ctx context.Context, staged []signingRule) (activated bool, reasons []string, err error) {
	for _, r := range staged {
		if err := d.checkPublished(ctx, r); err != nil {
			reasons = append(reasons, err.Error())
			continue
		}
		d.text, err = config.EditSection(d.text, "dkim", func(list *yaml.Node) error {
			rule := config.FindEntry(list, r.Rule)
			value := config.MappingValue(rule, "staged")
			if value == nil {
				return fmt.Errorf("cannot edit the rule %s; remove \"staged\" from it by hand", r.Rule)
			}
			i := slices.Index(rule.Content, value)
			rule.Content = slices.Delete(rule.Content, i-1, i+1)
			return nil
		})
		if err != nil {
			return false, nil, err
		}
		activated = true
	}
	return activated, reasons, nil
}

// checkPublished returns an error unless DNS is known to have the key of r, and no other record, under its selector.
func (d *draft) checkPublished(ctx context.Context, r signingRule) error {
	content, err := d.readKey(r)
	if err != nil {
		return fmt.Errorf("the staged key %s cannot be read: %w", r.Selector, err)
	}
	key, err := dkim.ParseKey(content)
	if err != nil {
		return fmt.Errorf("the staged key %s is invalid: %w", r.Selector, err)
	}
	var texts []string
	resolver, err := compile.PublicResolver(d.file)
	if err == nil {
		defer resolver.Close()
		texts, _, err = resolver.LookupTXT(ctx, dkim.RecordName(r.Selector, r.Domain))
	}
	switch {
	case err != nil && !errors.Is(err, dns.ErrNotFound) && !errors.Is(err, dns.ErrNoData):
		return fmt.Errorf("the DNS lookup of the staged key %s failed: %w", r.Selector, err)
	case len(texts) == 0 || slices.ContainsFunc(texts, func(text string) bool { return dkim.CompareRecords(text, key.Record()) != nil }):
		return fmt.Errorf("the staged key %s is not published", r.Selector)
	}
	return nil
}
