package config

import (
	"slices"
	"strings"
)

// witnessSections are the cluster-wide settings that a witness keeps once encryption is on, apart from
// keep.free_disk.
var witnessSections = []string{"user", "postmaster", "drain_grace", "log"}

// Secrets returns the secrets that are written in a shared part.
func (p Part) Secrets() ([]InlineSecret, error) {
	if len(p.Text) == 0 {
		return nil, nil
	}
	f, err := DecodeLeniently(nil, p.Text, "the shared configuration", "")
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
	keys := Schema()
	d, _, sharedRoot, err := splitYAML(keys, "the shared configuration", p.Text, nil)
	if err != nil {
		return Part{}, err
	}
	kept := filterMapping(sharedRoot, func(name string) bool {
		hasSecret := slices.ContainsFunc(secrets, func(s InlineSecret) bool { return strings.HasPrefix(s.Key, name) })
		return name == "keep" || (slices.Contains(witnessSections, name) && !hasSecret)
	})
	for i := 0; i+1 < len(kept.Content); i += 2 {
		if kept.Content[i].Value == "keep" { // its other keys can refer to nets and lists
			kept.Content[i+1] = filterMapping(kept.Content[i+1], func(name string) bool { return name == "free_disk" })
		}
	}
	return encodePart(keys, d, kept)
}
