// Package keepalived reads and generates the keepalived.conf of a floating address, and lists the machine's network
// interfaces. The commands that write the file and the node that watches the address share it.
package keepalived

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

const (
	// ShippedPath is the template that the package installs.
	ShippedPath = "/usr/share/quorumta/keepalived/keepalived.conf"
	// InstalledPath is the file that keepalived reads.
	InstalledPath = "/etc/keepalived/keepalived.conf"

	// CheckMarker is the value of the parameter in /readyz?fallback=... by which a node recognizes keepalived.
	CheckMarker = "keepalived"
	// MaxRouterID is the highest virtual router ID (RFC 5798, section 6.1).
	MaxRouterID = 255
)

// earlierTemplates holds the results of templateDigest for earlier releases. Their files have no checksum if they were
// copied by hand, or written by a playbook up to 51cc24f3.
var earlierTemplates = []string{
	"40d0c2d402e4fc7ceeb6a33fab7a6269be90b59588547701e1367d77bafbed2f", // 2c37cf28
	"821d5ca442a761f9c2c07743bb48a304691c49a7179827b734e9f79724833bd4", // 51cc24f3
	"dc97522a8a007a793404839945c52a9f5d5f19364da34d89515a5425d4adb7b9", // 28b0bacb
}

// Settings holds the variables of keepalived.conf.
type Settings struct {
	Address   netip.Addr
	Interface string
	RouterID  int
	Metrics   string // host:port
}

// Render returns the template with the settings and a checksum.
func (s Settings) Render(template string) string {
	text := template
	for name, value := range map[string]any{"ADDRESS": s.Address, "INTERFACE": s.Interface, "ROUTER_ID": s.RouterID, "METRICS": s.Metrics} {
		text = definitionPattern(name).ReplaceAllLiteralString(text, fmt.Sprintf("$%s=%v", name, value))
	}
	return withChecksum(text)
}

// Origin says who wrote a file.
type Origin int

// The origins.
const (
	OriginAbsent    Origin = iota
	OriginGenerated        // by a command or the playbook, and not edited since
	OriginCopied           // the shipped template, in which only the variables were set
	OriginCustom           // any other file
)

// File is a keepalived.conf. The settings of an OriginCustom file may be incomplete.
type File struct {
	Settings
	Origin Origin
	Text   string
}

// Read returns the file at path. A missing file is OriginAbsent, and not an error.
func Read(path string) (File, error) {
	info, err := os.Lstat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return File{}, nil
	}
	if err != nil {
		return File{}, err
	}
	content, err := os.ReadFile(path)
	if err != nil {
		return File{}, err
	}
	f := File{Origin: OriginCustom, Text: string(content)}
	var addressErr, idErr error
	f.Address, addressErr = netip.ParseAddr(variableValue(f.Text, "ADDRESS"))
	f.RouterID, idErr = strconv.Atoi(variableValue(f.Text, "ROUTER_ID"))
	f.Interface = variableValue(f.Text, "INTERFACE")
	f.Metrics = variableValue(f.Text, "METRICS")
	if addressErr == nil && idErr == nil && info.Mode().IsRegular() {
		f.Origin = originOf(f.Text, ShippedPath)
	}
	return f, nil
}

// IsStandard reports whether the file is a template of ours, so that its settings describe what keepalived does.
func (f File) IsStandard() bool { return f.Origin == OriginGenerated || f.Origin == OriginCopied }

// MayServe reports whether an OriginCustom file may configure the address. Its text is empty if it could not be read.
func (f File) MayServe(address netip.Addr) bool {
	return f.Text == "" || regexp.MustCompile(`(?m)^\s*include|\b`+regexp.QuoteMeta(address.String())+`\b`).MatchString(f.Text)
}

// SendsCheckMarker reports whether the file's health check sends CheckMarker. Those of earlier releases do not.
func (f File) SendsCheckMarker() bool { return strings.Contains(f.Text, "?fallback="+CheckMarker) }

// DefaultRouterID returns the router ID for an IPv4 address, which differs for all hosts of a /24 network. It must
// never change, because nodes with different IDs would each take the address. The playbook has the same formula.
func DefaultRouterID(address netip.Addr) int {
	return int(binary.BigEndian.Uint32(address.AsSlice())%MaxRouterID) + 1
}

// FormatArguments returns an address as the commands take it, with --router-id unless the ID is the default.
func FormatArguments(address string, routerID int) string {
	if ip, err := netip.ParseAddr(address); err == nil && ip.Is4() && routerID == DefaultRouterID(ip) {
		return address
	}
	return fmt.Sprintf("%s --router-id %d", address, routerID)
}

// originOf classifies the text of a file. shippedPath names the current template.
func originOf(text, shippedPath string) Origin {
	_, rest, _ := strings.Cut(text, "\n")
	if text == withChecksum(rest) {
		return OriginGenerated
	}
	digest := templateDigest(text)
	if slices.Contains(earlierTemplates, digest) {
		return OriginGenerated
	}
	if shipped, err := os.ReadFile(shippedPath); err == nil && templateDigest(string(shipped)) == digest {
		return OriginCopied
	}
	return OriginCustom
}

// variableLine matches the definition of any of the settings.
var variableLine = regexp.MustCompile(`(?m)^(\$(?:ADDRESS|INTERFACE|ROUTER_ID|METRICS)=).*`)

// templateDigest returns the SHA-256 of a file without the values of its variables.
func templateDigest(text string) string {
	template := strings.TrimSpace(variableLine.ReplaceAllString(text, "$1")) + "\n"
	return fmt.Sprintf("%x", sha256.Sum256([]byte(template)))
}

// withChecksum prepends the line by which any later version recognizes an unedited file. The playbook writes it too.
func withChecksum(text string) string {
	return fmt.Sprintf("# Written by quorumta, which never replaces an edited file. SHA-256 of the rest: %x\n%s", sha256.Sum256([]byte(text)), text)
}

// definitionPattern matches the line that defines a variable.
func definitionPattern(name string) *regexp.Regexp {
	return regexp.MustCompile(`(?m)^\$` + name + `=.*`)
}

// variableValue returns the value of a variable in a configuration, or "".
func variableValue(text, name string) string {
	_, value, _ := strings.Cut(definitionPattern(name).FindString(text), "=")
	return value
}
