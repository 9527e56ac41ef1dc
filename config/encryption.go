package config

import "path/filepath"

// checkEncryption validates the source of the encryption keys. The keys themselves are read later, because a node
// must start without them.
func (c *checker) checkEncryption() {
	e := c.file.Encryption
	switch {
	case e.KeyCommand != nil && (len(e.KeyCommand) == 0 || !filepath.IsAbs(e.KeyCommand[0])):
		c.errorAt("encryption.key_command", "\"key_command\" must start with the absolute path of a program",
			"no shell is used, so write it as key_command: [/usr/local/bin/print-keys, argument]")
	case e.KeyFile != "" && e.KeyCommand != nil:
		c.errorAt("encryption", "\"key_file\" and \"key_command\" cannot both be set", "remove one of them")
	case e.Enabled() && c.file.Cluster.Witness:
		c.errorAt("encryption", "a witness (cluster.witness) must not have encryption keys", "remove this section from the witness")
	}
}
