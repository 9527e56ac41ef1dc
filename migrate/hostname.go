package migrate

import (
	"context"
	"net"
	"os"
	"strings"
	"time"
)

// FullHostname returns the machine's host name as Exim and Sendmail determine it: a name without a dot is replaced
// by its canonical name in /etc/hosts or DNS, if it has one.
func FullHostname() (string, error) {
	name, err := os.Hostname()
	if err != nil || strings.Contains(name, ".") {
		return name, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	if full, err := (&net.Resolver{PreferGo: true}).LookupCNAME(ctx, name); err == nil && strings.HasPrefix(strings.ToLower(full), strings.ToLower(name)+".") {
		return strings.TrimSuffix(full, "."), nil
	}
	return name, nil
}
