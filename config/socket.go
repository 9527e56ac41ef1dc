package config

import (
	"io/fs"
	"os"
)

// checkAdminSocket verifies that the admin socket would not replace a file of another type.
func (c *checker) checkAdminSocket() {
	path := c.file.Admin.Socket
	if path == "" {
		return
	}
	if info, err := os.Lstat(path); err == nil && info.Mode().Type() != fs.ModeSocket {
		c.errorAt("admin.socket", path+" already exists and is not a socket", "choose another path for admin.socket (the node creates the socket itself)")
	}
}
