package main

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"debug/buildinfo"
	"encoding/json"
	"fmt"
	"net/url"
	"os"
	"runtime/debug"
	"strings"
	"time"
)

// sbom is a software bill of materials in CycloneDX 1.6 (ECMA-424).
type sbom struct {
	Format   string `json:"bomFormat"`
	Spec     string `json:"specVersion"`
	Serial   string `json:"serialNumber"`
	Version  int    `json:"version"`
	Metadata struct {
		Timestamp time.Time `json:"timestamp"`
		Component component `json:"component"`
	} `json:"metadata"`
	Components   []component  `json:"components"`
	Dependencies []dependency `json:"dependencies"`
}

// component is a program or a module that is linked into it.
type component struct {
	Ref        string     `json:"bom-ref"`
	Type       string     `json:"type"`
	Name       string     `json:"name"`
	Version    string     `json:"version"`
	PURL       string     `json:"purl"`
	Hashes     []checksum `json:"hashes,omitempty"`
	Properties []property `json:"properties,omitempty"`
}

// checksum is the hash of a component's file.
type checksum struct {
	Algorithm string `json:"alg"`
	Content   string `json:"content"`
}

// property is a fact for which CycloneDX has no field.
type property struct {
	Name  string `json:"name"`
	Value string `json:"value"`
}

// dependency lists the components that one component needs.
type dependency struct {
	Ref       string   `json:"ref"`
	DependsOn []string `json:"dependsOn"`
}

// buildSBOM returns the SBOM of the binary at path. It lists the modules that the linker has recorded in the
// binary, so it has neither test dependencies nor omissions. The result depends only on the arguments.
func buildSBOM(path, name, version string, builtAt time.Time) ([]byte, error) {
	binary, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	info, err := buildinfo.Read(bytes.NewReader(binary))
	if err != nil {
		return nil, fmt.Errorf("cannot list the modules of %s: %w", name, err)
	}
	sum := sha256.Sum256(binary)
	program := newComponent("application", "generic", name, version)
	program.Hashes = []checksum{{"SHA-256", fmt.Sprintf("%x", sum)}}
	for _, s := range info.Settings {
		if s.Value != "" {
			program.Properties = append(program.Properties, property{"quorumta:go:build:" + s.Key, s.Value})
		}
	}
	doc := sbom{Format: "CycloneDX", Spec: "1.6", Serial: serialNumber(program.Ref, sum), Version: 1, Components: modules(info)}
	doc.Metadata.Timestamp = builtAt.UTC()
	doc.Metadata.Component = program
	doc.Dependencies = []dependency{{Ref: program.Ref}}
	for _, c := range doc.Components {
		doc.Dependencies[0].DependsOn = append(doc.Dependencies[0].DependsOn, c.Ref)
	}
	text, err := json.MarshalIndent(doc, "", "  ")
	return append(text, '\n'), err
}

// modules returns the standard library and the modules in a binary.
func modules(info *debug.BuildInfo) []component {
	release, _, _ := strings.Cut(strings.TrimPrefix(info.GoVersion, "go"), " ") // experiments follow
	all := []component{newComponent("library", "golang", "stdlib", release)}
	for _, m := range info.Deps {
		m = cmp.Or(m.Replace, m)
		c := newComponent("library", "golang", m.Path, m.Version)
		if m.Sum != "" { // a hash of a file list, not of a file
			c.Properties = []property{{"quorumta:go:sum", m.Sum}}
		}
		all = append(all, c)
	}
	return all
}

// newComponent returns a component that is identified by its package URL.
func newComponent(kind, ecosystem, name, version string) component {
	purl := "pkg:" + ecosystem + "/" + name + "@" + url.QueryEscape(version)
	return component{Ref: purl, Type: kind, Name: name, Version: version, PURL: purl}
}

// serialNumber derives a UUID of version 8 (RFC 9562, section 5.8) from a program's name and hash.
func serialNumber(ref string, binary [sha256.Size]byte) string {
	id := sha256.Sum256(append(binary[:], ref...))
	id[6] = id[6]&0x0f | 0x80
	id[8] = id[8]&0x3f | 0x80
	return fmt.Sprintf("urn:uuid:%x-%x-%x-%x-%x", id[:4], id[4:6], id[6:8], id[8:10], id[10:16])
}
