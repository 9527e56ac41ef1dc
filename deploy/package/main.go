// Command package builds quorumta from its checkout and makes the packages of it, .deb and
// .rpm:
//
//	go run ./deploy/package --to /tmp/packages
//
// What nfpm needs is no module of the relay's: it is fetched and built as a program.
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

// The programs that are fetched: nfpm makes packages, and go-md2man manual pages.
const (
	nfpm   = "github.com/goreleaser/nfpm/v2/cmd/nfpm@v2.46.3"
	md2man = "github.com/cpuguy83/go-md2man/v2@v2.0.7"
)

// job is what is to be packed.
type job struct {
	// Root is the checkout, Stage a folder for what is made on the way, To that for packages.
	Root, Stage, To string
	// Program is a node's program that is there already; "" builds it.
	Program string
	// Version is the packages', Made when the commit was, Maintainer who answers for them.
	Version    string
	Made       time.Time
	Maintainer string
}

func main() {
	j := job{Maintainer: os.Getenv("DEBFULLNAME") + " <" + os.Getenv("DEBEMAIL") + ">"}
	flag.StringVar(&j.To, "to", "dist", "`folder` for the packages")
	flag.StringVar(&j.Version, "version", "", "version of the packages; by default what git describes")
	flag.StringVar(&j.Program, "program", "", "`file` to pack as quorumta, in place of building it")
	flag.Parse()
	if err := j.run(); err != nil {
		fmt.Fprintln(os.Stderr, "package:", err)
		os.Exit(1)
	}
}

func (j *job) run() (err error) {
	if j.Root, err = j.output("git", "rev-parse", "--show-toplevel"); err != nil {
		return fmt.Errorf("run this command in a Git checkout of quorumta: %w", err)
	}
	if j.To, err = filepath.Abs(j.To); err != nil {
		return err
	}
	if err := j.date(); err != nil {
		return err
	}
	if j.Stage, err = os.MkdirTemp("", "package"); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(j.Stage)) }()
	for _, step := range []func() error{j.fetch, j.build, j.manual, j.documents, j.pack} {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

// date finds the version of the checkout and when its commit was made.
func (j *job) date() error {
	if os.Getenv("DEBEMAIL") == "" {
		who, err := j.output("git", "log", "-1", "--format=%an <%ae>")
		if err != nil {
			return fmt.Errorf("read the Git history: %w", err)
		}
		j.Maintainer = who
	}
	out, err := j.output("git", "log", "-1", "--format=%ct %h")
	if err != nil {
		return fmt.Errorf("read the Git history: %w", err)
	}
	seconds, hash, _ := strings.Cut(out, " ")
	at, err := strconv.ParseInt(seconds, 10, 64)
	if err != nil {
		return err
	}
	j.Made = time.Unix(at, 0).UTC()
	if j.Version == "" {
		tag, err := j.output("git", "describe", "--tags", "--match", "v[0-9]*")
		if err != nil { // no release is behind it
			tag = "v0.0.0~" + j.Made.Format("20060102150405") + "." + hash
		}
		j.Version = tag
	}
	j.Version = versionOf(j.Version)
	return nil
}

// versionOf writes a tag, or what git describes, as packages have versions: v1.2.0-rc1 comes
// before 1.2.0, and v1.2.0-4-gabc after it.
func versionOf(tag string) string {
	parts := strings.Split(strings.TrimPrefix(tag, "v"), "-")
	version := parts[0]
	for i, part := range parts[1:] {
		between := "."
		if _, err := strconv.Atoi(part); i == 0 || err == nil {
			between = map[bool]string{true: "+", false: "~"}[err == nil]
		}
		version += between + part
	}
	return version
}

// fetch builds the programs that others have written.
func (j *job) fetch() error {
	for _, program := range []string{nfpm, md2man} {
		if _, err := j.output("env", "GOBIN="+j.Stage, "go", "install", program); err != nil {
			return err
		}
	}
	return nil
}

// build compiles the release binaries.
func (j *job) build() error {
	names := []string{"quorumta", "quorumta-client"}
	if j.Program != "" {
		text, err := os.ReadFile(j.Program)
		if err != nil {
			return err
		}
		if err := os.WriteFile(filepath.Join(j.Stage, names[0]), text, 0o755); err != nil {
			return err
		}
		names = names[1:]
	}
	_, err := j.output(filepath.Join(j.Root, "deploy/build"), append([]string{j.Stage, j.Version}, names...)...)
	return err
}

// output runs a program in the checkout and returns what it prints.
func (j *job) output(name string, args ...string) (string, error) {
	cmd := exec.Command(name, args...)
	cmd.Dir = j.Root
	var said bytes.Buffer
	cmd.Stderr = &said
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s %s: %w: %s", name, args[0], err, bytes.TrimSpace(said.Bytes()))
	}
	return strings.TrimSpace(string(out)), nil
}

// pack writes a package of each form for the node and for the client.
func (j *job) pack() error {
	if err := os.MkdirAll(j.To, 0o755); err != nil {
		return err
	}
	for file, program := range map[string]string{"node.yaml": "quorumta", "client.yaml": "quorumta-client"} {
		for _, form := range []string{"deb", "rpm"} {
			libc, err := needsLibc(filepath.Join(j.Stage, program), form)
			if err != nil {
				return err
			}
			cmd := exec.Command(filepath.Join(j.Stage, "nfpm"), "package", "--config", file, "--packager", form, "--target", j.To)
			cmd.Dir = filepath.Join(j.Root, "deploy/package")
			cmd.Env = append(os.Environ(), "ARCH="+runtime.GOARCH, "VERSION="+j.Version, "MAINTAINER="+j.Maintainer, "STAGE="+j.Stage, "LIBC="+libc,
				"RELEASE="+map[string]string{"rpm": "1"}[form], "SOURCE_DATE_EPOCH="+strconv.FormatInt(j.Made.Unix(), 10))
			if out, err := cmd.CombinedOutput(); err != nil {
				return fmt.Errorf("%s as %s: %w: %s", program, form, err, bytes.TrimSpace(out))
			}
		}
	}
	_, err := fmt.Println("packages are in", j.To)
	return err
}
