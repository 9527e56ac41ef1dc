package scope

import (
	"slices"
	"strings"

	"quorumta/internal/config"
	"quorumta/internal/config/portable"
)

// witnessSections are the cluster-wide settings that a witness keeps once encryption is on, apart from
// keep.free_disk.
var witnessSections = []string{"user", "postmaster", "drain_grace", "log"}

// Secrets returns the secrets that are written in a shared part.
func (p Part) Secrets() ([]config.InlineSecret, error) {
	if len(p.Text) == 0 {
		return nil, nil
	}
	f, err := config.Inspect(p.Text, "the shared configuration", "")
	if err != nil {
		return nil, err
	}
	return f.InlineSecrets(), nil
}

// ForWitness returns those settings of a shared part that a witness needs and that contain no secret.
func (p Part) ForWitness() (Part, error) {
	secrets, err := p.Secrets()
	if err != nil || len(p.Text) == 0 {
		return Part{}, err
	}
	keys := config.Schema()
	d, _, all, err := portable.Split(keys, "the shared configuration", p.Text, nil)
	if err != nil {
		return Part{}, err
	}
	kept := portable.Filter(all, func(name string) bool {
		hasSecret := slices.ContainsFunc(secrets, func(s config.InlineSecret) bool { return strings.HasPrefix(s.Key, name) })
		return name == "keep" || slices.Contains(witnessSections, name) && !hasSecret
	})
	for i := 0; i+1 < len(kept.Content); i += 2 {
		if kept.Content[i].Value == "keep" { // its other keys can refer to nets and lists
			kept.Content[i+1] = portable.Filter(kept.Content[i+1], func(name string) bool { return name == "free_disk" })
		}
	}
	return encode(keys, d, kept)
}
