package setup

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

// SmarthostPasswordFile is the file in a node's directory that holds the password for the smarthost.
const SmarthostPasswordFile = "smarthost.password"

// Login holds the credentials for a smarthost.
type Login struct {
	User string
	// Password is the content of the password file.
	Password []byte
}

// writePassword writes the password file in dir, unless l is nil.
func (l *Login) writePassword(dir string) error {
	if l == nil {
		return nil
	}
	const private fs.FileMode = 0o600
	path := filepath.Join(dir, SmarthostPasswordFile)
	err := os.Chmod(path, private) // the file may exist, and WriteFile keeps its mode
	if err == nil || os.IsNotExist(err) {
		err = os.WriteFile(path, l.Password, private)
	}
	if err != nil {
		return fmt.Errorf("cannot write the smarthost's password: %w", err)
	}
	return nil
}

// SmarthostTransport returns the entry of the transports section that holds the credentials, or "" if there are
// none.
func (p Plan) SmarthostTransport() string {
	if p.Login == nil {
		return ""
	}
	return fmt.Sprintf("{name: smarthost, smtp: {auth: {hosts: [%q], user: %q, password_file: %s}}}", p.Smarthost, p.Login.User, SmarthostPasswordFile)
}
