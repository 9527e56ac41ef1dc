package setup

import "fmt"

// smarthostPasswordFile is the file in a node's directory that holds the password for the smarthost.
const smarthostPasswordFile = "smarthost.password"

// SmarthostLogin holds the credentials for a smarthost.
type SmarthostLogin struct {
	User string
	// Password is the content of the password file.
	Password []byte
}

// SmarthostTransport returns the entry of the transports section that holds the credentials, or "" if there are
// none.
func (p Plan) SmarthostTransport() string {
	if p.Login == nil {
		return ""
	}
	return fmt.Sprintf("{name: smarthost, smtp: {auth: {hosts: [%q], user: %q, password_file: %s}}}", p.Smarthost, p.Login.User, smarthostPasswordFile)
}
