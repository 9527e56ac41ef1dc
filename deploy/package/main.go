// Command package builds quorumta from the Git checkout and creates .deb and .rpm packages. For example:
//
//	go run ./deploy/package --to /tmp/packages
//
// It adds an SBOM for each program and the file SHA256SUMS. All of them are reproducible: they depend only on the
// commit, the flags, the maintainer, and the Go and C toolchains.
//
// It downloads and builds nfpm as a separate program, so that nfpm's dependencies stay out of the relay's
// go.mod.
package main

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"time"
)

// The tools to download: nfpm creates packages, and go-md2man creates man pages.
const (
	nfpm   = "github.com/goreleaser/nfpm/v2/cmd/nfpm@v2.49.1"
	md2man = "github.com/cpuguy83/go-md2man/v2@v2.0.7"
)

// fipsModule is the version of the Go Cryptographic Module in a FIPS build.
const fipsModule = "v1.0.0"

// programs lists the programs, each of which has its own package.
var programs = []string{"quorumta", "quorumta-client"}

// job holds the settings of one packaging run.
type job struct {
	// Root is the checkout, StagingDir is a temporary directory for intermediate files, and OutputDir is the output
	// directory.
	Root, StagingDir, OutputDir string
	// Program and Client are the paths of prebuilt quorumta and quorumta-client binaries. If one is "", that
	// binary is built.
	Program, Client string
	// FIPS builds with fipsModule, which also turns FIPS 140-3 mode on by default.
	FIPS bool
	// Version and Maintainer go into the package metadata. CommitTime is the time of the commit.
	Version    string
	CommitTime time.Time
	Maintainer string
}

func main() {
	j := job{Maintainer: os.Getenv("DEBFULLNAME") + " <" + os.Getenv("DEBEMAIL") + ">"}
	flag.StringVar(&j.OutputDir, "to", "dist", "output `directory` for the packages")
	flag.StringVar(&j.Version, "version", "", "package version (default: derived from git describe)")
	flag.StringVar(&j.Program, "program", "", "package this prebuilt quorumta `binary` instead of building one")
	flag.StringVar(&j.Client, "client", "", "package this prebuilt quorumta-client `binary` instead of building one")
	flag.BoolVar(&j.FIPS, "fips", false, "build with Go's FIPS 140-3 module, and add +fips to the version")
	flag.Parse()
	if err := j.run(); err != nil {
		fmt.Fprintln(os.Stderr, "package:", err)
		os.Exit(1)
	}
}

// run performs all packaging steps in a temporary staging directory.
func (j *job) run() (err error) {
	if j.FIPS && j.Program+j.Client != "" {
		return errors.New("--fips builds both binaries, so it cannot be combined with --program or --client")
	}
	j.Root, err = j.runCommand("git", "rev-parse", "--show-toplevel")
	if err != nil {
		return fmt.Errorf("run this command in a Git checkout of quorumta: %w", err)
	}
	j.OutputDir, err = filepath.Abs(j.OutputDir)
	if err != nil {
		return err
	}
	if err := j.readGitMetadata(); err != nil {
		return err
	}
	j.StagingDir, err = os.MkdirTemp("", "package")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(j.StagingDir)) }()
	for _, step := range []func() error{j.installTools, j.build, j.buildManPages, j.stageDocs, j.writeSBOMs, j.createPackages} {
		if err := step(); err != nil {
			return err
		}
	}
	if err := publish(j.artifactDir(), j.OutputDir); err != nil {
		return err
	}
	_, err = fmt.Println("packages are in", j.OutputDir)
	return err
}

// readGitMetadata sets the commit time from Git, and also the version and maintainer unless they were given.
func (j *job) readGitMetadata() error {
	if os.Getenv("DEBEMAIL") == "" {
		maintainer, err := j.runCommand("git", "log", "-1", "--format=%an <%ae>")
		if err != nil {
			return fmt.Errorf("cannot read the Git history: %w", err)
		}
		j.Maintainer = maintainer
	}
	out, err := j.runCommand("git", "log", "-1", "--abbrev=8", "--format=%ct %h")
	if err != nil {
		return fmt.Errorf("cannot read the Git history: %w", err)
	}
	seconds, hash, _ := strings.Cut(out, " ")
	at, err := strconv.ParseInt(seconds, 10, 64)
	if err != nil {
		return err
	}
	j.CommitTime = time.Unix(at, 0).UTC()
	if j.Version == "" {
		tag, err := j.runCommand("git", "describe", "--abbrev=8", "--tags", "--match", "v[0-9]*")
		if err != nil { // no release tag precedes the commit
			tag = "v0.0.0~" + j.CommitTime.Format("20060102150405") + "." + hash
		}
		j.Version = tag
	}
	j.Version = packageVersion(j.Version)
	if j.FIPS {
		j.Version += "+fips"
	}
	return nil
}

// packageVersion converts a tag or "git describe" output to a package version, so that v1.2.0-rc1 sorts before
// 1.2.0 and v1.2.0-4-gabc after it.
func packageVersion(tag string) string {
	parts := strings.Split(strings.TrimPrefix(tag, "v"), "-")
	var version strings.Builder
	version.WriteString(parts[0])
	for i, part := range parts[1:] {
		between := "."
		if _, err := strconv.Atoi(part); i == 0 || err == nil {
			between = map[bool]string{true: "+", false: "~"}[err == nil]
		}
		version.WriteString(between + part)
	}
	return version.String()
}

// installTools downloads and builds nfpm and go-md2man in the staging directory.
func (j *job) installTools() error {
	for _, program := range []string{nfpm, md2man} {
		if _, err := j.runCommand("env", "GOBIN="+j.StagingDir, "go", "install", program); err != nil {
			return err
		}
	}
	return nil
}

// build compiles the release binaries.
func (j *job) build() error {
	module := "off"
	if j.FIPS {
		module = fipsModule
	}
	for i, prebuilt := range []string{j.Program, j.Client} {
		if prebuilt == "" {
			if _, err := j.runCommand("env", "GOFIPS140="+module, filepath.Join(j.Root, "deploy/build"), j.StagingDir, j.Version, programs[i]); err != nil {
				return err
			}
			continue
		}
		text, err := os.ReadFile(prebuilt)
		if err != nil {
			return err
		}
		if err := os.WriteFile(filepath.Join(j.StagingDir, programs[i]), text, 0o755); err != nil {
			return err
		}
	}
	return nil
}

// runCommand runs a program in the checkout and returns its trimmed standard output.
func (j *job) runCommand(name string, args ...string) (string, error) {
	cmd := exec.Command(name, args...)
	cmd.Dir = j.Root
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s %s: %w: %s", name, args[0], err, bytes.TrimSpace(stderr.Bytes()))
	}
	return strings.TrimSpace(string(out)), nil
}

// createPackages creates the .deb and .rpm packages for the node and the client.
func (j *job) createPackages() error {
	if err := normalizeFileMetadata(j.StagingDir, j.CommitTime); err != nil {
		return err
	}
	for file, program := range map[string]string{"node.yaml": "quorumta", "client.yaml": "quorumta-client"} {
		for _, format := range []string{"deb", "rpm"} {
			libc, err := libcDependency(filepath.Join(j.StagingDir, program), format)
			if err != nil {
				return err
			}
			cmd := exec.Command(filepath.Join(j.StagingDir, "nfpm"), "package", "--config", file, "--packager", format, "--target", j.artifactDir())
			cmd.Dir = filepath.Join(j.Root, "deploy/package")
			cmd.Env = append(os.Environ(), "ARCH="+runtime.GOARCH, "VERSION="+j.Version, "MAINTAINER="+j.Maintainer, "STAGE="+j.StagingDir, "LIBC="+libc,
				"RELEASE="+map[string]string{"rpm": "1"}[format], "SOURCE_DATE_EPOCH="+strconv.FormatInt(j.CommitTime.Unix(), 10))
			if out, err := cmd.CombinedOutput(); err != nil {
				return fmt.Errorf("%s as %s: %w: %s", program, format, err, bytes.TrimSpace(out))
			}
		}
	}
	return nil
}
