package node

import (
	"context"
	"encoding/json"

	"go.opentelemetry.io/otel/metric"
	"go.yaml.in/yaml/v3"

	"quorumta/config"
	"quorumta/node/setup"
)

// registerEncryptionMetrics exports the conditions under which encryption needs an administrator.
func (n *node) registerEncryptionMetrics() error {
	for _, g := range []struct {
		name, description string
		holds             func() bool
	}{
		{
			"quorumta_encryption_key_missing", "1 while this node lacks an encryption key that the cluster needs, and so accepts no mail",
			func() bool { return n.cluster.MissingKey() != nil },
		},
		{
			"quorumta_encryption_key_memory_only", "1 while this node has a needed encryption key that its key file or command does not supply",
			n.hasKeyOnlyInMemory,
		},
		{
			"quorumta_encryption_key_pending", "1 while the newest encryption key of this node is not the active one, or its keys fail to load",
			func() bool {
				m := n.cluster.Map()
				preferred := m.PreferredKey(n.keySource.Ring().IDs())
				return n.keySource.Err() != nil || (preferred != 0 && preferred != m.ActiveKey)
			},
		},
		{
			"quorumta_encryption_witness_has_ca_key", "1 if this node is a witness in a cluster with encryption, and has the key of the cluster's CA",
			func() bool { return n.cluster.Restricted() && n.caRotator.Keyring.HasCAKey() },
		},
	} {
		_, err := n.telemetry.Meter("encryption").Int64ObservableGauge(g.name, metric.WithDescription(g.description),
			metric.WithInt64Callback(func(_ context.Context, o metric.Int64Observer) error {
				var value int64
				if g.holds() {
					value = 1
				}
				o.Observe(value)
				return nil
			}))
		if err != nil {
			return err
		}
	}
	return nil
}

// encryptionSection returns the value of setup.ConfigTemplate.Encryption for the configuration at path. Relative paths and
// environment variables stay as they are written.
func encryptionSection(path string) (string, error) {
	own, _, err := config.ReadParts(nil, path)
	if err != nil {
		return "", err
	}
	var file struct {
		Encryption map[string]yaml.Node `yaml:"encryption"`
	}
	if err := yaml.Unmarshal(own.Text, &file); err != nil || len(file.Encryption) == 0 {
		return "", err
	}
	section := map[string]any{}
	for key, value := range file.Encryption {
		var list []string
		if value.Decode(&list) == nil {
			section[key] = list
		} else {
			section[key] = value.Value
		}
	}
	text, err := json.Marshal(section)
	return string(text), err
}

// restrictJoinTemplate removes from the template for a joining witness the source of the keys, and what else it must not
// get while encryption is on.
func (n *joinService) restrictJoinTemplate(p *setup.ConfigTemplate) error {
	p.Encryption = ""
	if !n.cluster.Map().Encrypted() {
		return nil
	}
	shared, err := config.ParseSharedPart(nil, []byte(p.Shared))
	if err == nil {
		shared, err = shared.ForWitness()
	}
	p.Shared = string(shared.Text)
	p.Listeners = nil
	p.Services = nil
	return err
}
