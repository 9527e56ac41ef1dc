package configcmd

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"quorumta/config"
	"quorumta/config/value"
)

// UncoveredCertificates returns the names of the ACME certificates that the listeners of f present, but that are not
// valid for its host name.
func UncoveredCertificates(f *config.File) (names []string) {
	_, parent, _ := strings.Cut(f.Hostname, ".")
	covers := func(name string) bool {
		return strings.EqualFold(name, f.Hostname) || strings.EqualFold(name, "*."+parent)
	}
	for i := 0; f.ACME != nil && i < len(f.ACME.Certificates); i++ {
		c := f.ACME.Certificates[i]
		if !slices.ContainsFunc(c.Names, covers) && slices.ContainsFunc(f.Listeners, func(l value.Listener) bool { return l.Certificate == c.Name }) {
			names = append(names, c.Name)
		}
	}
	return names
}

// CertifyHostname adds the host name of the running node with the configuration at path to the ACME certificates of
// its listeners.
func CertifyHostname(ctx context.Context, w io.Writer, path string) error {
	d, err := SourceFlags{Config: path}.edit(ctx)
	if err != nil {
		return err
	}
	defer d.close()
	d.text, err = config.EditSection(d.text, "acme", func(acme *yaml.Node) error {
		for _, name := range UncoveredCertificates(d.file) {
			list := config.MappingValue(config.FindEntry(config.MappingValue(acme, "certificates"), name), "names")
			if list == nil || list.Kind != yaml.SequenceNode {
				return fmt.Errorf("the names of the certificate %s are not written as a list", name)
			}
			list.Content = append(list.Content, &yaml.Node{Kind: yaml.ScalarNode, Value: strings.ToLower(d.file.Hostname)})
		}
		return nil
	})
	if err != nil {
		return err
	}
	return d.commit(ctx, w)
}
