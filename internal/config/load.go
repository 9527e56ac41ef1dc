package config

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"reflect"
	"strings"

	"go.yaml.in/yaml/v3"

	"quorumta/internal/config/alias"
	"quorumta/internal/config/scope"
	"quorumta/internal/config/source"
	"quorumta/internal/config/strict"
	"quorumta/internal/system/textfile"
)

// Load reads and validates a configuration file and its includes. A non-empty node overrides the node name in
// the file. All validation errors are returned together as Faults.
func Load(path, node string) (*File, error) {
	text, err := textfile.Read(path)
	if err != nil {
		return nil, fmt.Errorf("cannot read the configuration: %w", err)
	}
	return LoadText(text, path, node)
}

// LoadText is like Load, but takes the content of the file at path from text.
func LoadText(text []byte, path, node string) (*File, error) {
	absolute, err := filepath.Abs(path)
	if err != nil {
		return nil, fmt.Errorf("cannot determine the absolute path of the configuration file: %w", err)
	}
	errs := newDecoder(path)
	f := decode(source.Read(errs, text), errs)
	if f != nil {
		if node != "" {
			f.Node = node
		}
		if f.Cluster.Listen == "" { // a file shared by all nodes cannot specify this address
			f.Cluster.Listen = f.Cluster.Members[f.Node]
		}
		f.path = absolute
		f.normalizeWildcardAddresses()
		f.stripHostBrackets()
		f.resolvePaths(filepath.Dir(absolute))
		c := checker{Decoder: errs, file: f}
		c.checkAll()
	}
	if len(errs.Errors) > 0 {
		return nil, errs.Errors.Sorted()
	}
	return f, nil
}

// parse decodes a file without validating it. The File is nil if the file or one of its includes has a syntax
// or include error.
func parse(path string) (*File, *strict.Decoder, error) {
	tree, d, err := readTree(path)
	if err != nil {
		return nil, d, err
	}
	return decode(tree, d), d, nil
}

// readTree reads a file and its includes into one YAML tree.
func readTree(path string) (*source.Tree, *strict.Decoder, error) {
	text, err := textfile.Read(path)
	if err != nil {
		return nil, nil, fmt.Errorf("cannot read the configuration: %w", err)
	}
	d := newDecoder(path)
	return source.Read(d, text), d, nil
}

// newDecoder returns a strict decoder for the configuration file at path.
func newDecoder(path string) *strict.Decoder {
	return &strict.Decoder{
		File: path, Positions: map[string]strict.Position{}, Files: map[*yaml.Node]string{}, Ignored: map[string]string{}, Suggest: suggest,
		Environment: strict.NewEnvironment(os.LookupEnv, formOf), StandardName: alias.Standard,
	}
}

// decode converts a YAML tree to a File with defaults. It returns nil if reading the tree produced errors,
// because an incomplete tree would cause misleading ones.
func decode(tree *source.Tree, d *strict.Decoder) *File {
	if len(d.Errors) > 0 {
		return nil
	}
	f := defaults()
	f.sources = sources{files: tree.Files, includeWarnings: tree.Warnings, ignored: d.Ignored, environment: d.Environment}
	if tree.Root != nil {
		f.digest = scope.Digest(tree.Root)
		d.Decode(tree.Root, reflect.ValueOf(f).Elem(), "")
	}
	return f
}

// resolvePaths makes the file's paths absolute, relative to dir.
func (f *File) resolvePaths(dir string) {
	for _, p := range []*string{
		&f.Data, &f.DSN.Templates, &f.Admin.Socket, &f.Admin.Queue, &f.TLS.Cert, &f.TLS.Key, &f.TLS.Clients, &f.API.Keys, &f.API.Webhooks.CA,
		&f.Cluster.TLS.CA, &f.Cluster.TLS.Cert, &f.Cluster.TLS.Key, &f.Cluster.TLS.CAKey,
	} {
		*p = absolute(dir, *p)
	}
	for i := range f.Listeners {
		if a := &f.Listeners[i].Address; strings.Contains(*a, "/") {
			*a = absolute(dir, *a)
		}
		if s := f.Listeners[i].Submission; s != nil {
			s.Drop = absolute(dir, s.Drop)
		}
	}
	if f.ACME != nil {
		for _, p := range f.ACME.Files() {
			*p = absolute(dir, *p)
		}
	}
	for i := range f.Certificates {
		for _, p := range []*string{&f.Certificates[i].Cert, &f.Certificates[i].Key} {
			*p = absolute(dir, *p)
		}
	}
	for _, t := range f.Transports {
		if t.HTTP != nil {
			t.HTTP.CA = absolute(dir, t.HTTP.CA)
		}
		if t.LMTP != nil && !isHostPort(t.LMTP.Socket) {
			t.LMTP.Socket = absolute(dir, t.LMTP.Socket)
		}
	}
	if strings.ContainsAny(f.Log.To, "/.") && !strings.Contains(f.Log.To, "://") { // other values are keywords or URLs
		f.Log.To = absolute(dir, f.Log.To)
	}
	f.DNS.resolvePaths(dir)
	f.resolveTablePaths(dir)
	f.resolveLoginPaths(dir)
	for _, p := range f.Web.Files() {
		*p = absolute(dir, *p)
	}
	for i := range f.Filters {
		f.Filters[i].Resolve(dir)
	}
	for i := range f.Routers {
		f.Routers[i].resolvePaths(dir)
	}
	for i := range f.Transports {
		if s := f.Transports[i].SMTP; s != nil {
			s.Resolve(dir)
		}
	}
}

// isHostPort reports whether s has the form host:port and is not a path.
func isHostPort(s string) bool {
	_, port, err := net.SplitHostPort(s)
	return err == nil && !strings.Contains(s, "/") && port != "" && strings.Trim(port, "0123456789") == ""
}

// absolute resolves path relative to dir. An empty path stays empty.
func absolute(dir, path string) string {
	if path == "" || filepath.IsAbs(path) {
		return path
	}
	return filepath.Join(dir, path)
}
