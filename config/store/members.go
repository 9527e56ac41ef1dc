package store

import (
	"errors"
	"os"

	"quorumta/config"
	"quorumta/internal/textfile"
)

// SetMembers replaces cluster.members in the configuration file. It must not overlap with Install.
func (c *WorkingCopy) SetMembers(members map[string]string) error {
	stored, err := os.ReadFile(c.path)
	if err != nil {
		return err
	}
	old := textfile.Decode(stored)
	text, err := config.SetMembers(old, members)
	if err != nil {
		return err
	}
	_, before, err := config.SplitFile(c.Memo, c.path, old)
	if err != nil {
		return err
	}
	_, after, err := config.SplitFile(c.Memo, c.path, text)
	if err != nil {
		return err
	}
	if before.Digest != after.Digest {
		return errors.New("a cluster-wide setting refers to cluster.members")
	}
	return c.replaceSettings(stored, text)
}
