package counting

import "quorumta/smtp"

// LoginOrigin implements smtp.LoginOrigins.
func (g *Guard) LoginOrigin(logins []string, login string) string {
	if known, ok := g.Logins.(smtp.LoginOrigins); ok {
		return known.LoginOrigin(logins, login)
	}
	return ""
}
