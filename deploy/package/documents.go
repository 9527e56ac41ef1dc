package main

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"
)

// buildManPages has the built binary write its man pages and completions, and generates the client's man page
// from docs/sendmail.md.
func (j *job) buildManPages() error {
	share := filepath.Join(j.StagingDir, "share")
	if err := os.MkdirAll(share, 0o755); err != nil {
		return err
	}
	if out, err := exec.Command(filepath.Join(j.StagingDir, "quorumta"), "manual", share).CombinedOutput(); err != nil {
		if j.Program == "" {
			return fmt.Errorf("the command quorumta manual failed: %w: %s", err, out)
		}
		fmt.Fprintln(os.Stderr, "package: the binary given by --program cannot generate man pages, so the package will not include them")
	}
	if err := compressPages(share); err != nil {
		return err
	}
	if err := j.moveZshCompletion(share); err != nil {
		return err
	}
	text, err := os.ReadFile(filepath.Join(j.Root, "docs/sendmail.md"))
	if err != nil {
		return err
	}
	pages := filepath.Join(j.StagingDir, "client-share/man")
	if err := errors.Join(os.MkdirAll(filepath.Join(pages, "man8"), 0o755), os.MkdirAll(filepath.Join(pages, "man1"), 0o755)); err != nil {
		return err
	}
	page, err := j.clientManPage(text)
	if err != nil {
		return err
	}
	if err := writeCompressed(filepath.Join(pages, "man8/quorumta-client.8.gz"), page); err != nil {
		return err
	}
	for name, to := range map[string]string{
		"man8/sendmail.8.gz": "", "man8/rmail.8.gz": "", "man8/runq.8.gz": "", "man1/mailq.1.gz": "../man8/", "man1/newaliases.1.gz": "../man8/",
	} {
		if err := os.Symlink(to+"quorumta-client.8.gz", filepath.Join(pages, name)); err != nil {
			return err
		}
	}
	return nil
}

// moveZshCompletion moves the zsh completion to its own staging directory, because each package format installs it in a
// different place.
func (j *job) moveZshCompletion(share string) error {
	from := filepath.Join(share, "zsh/site-functions")
	to := filepath.Join(j.StagingDir, "zsh")
	if _, err := os.Stat(from); err != nil { // the binary given by --program wrote none
		return errors.Join(os.Mkdir(to, 0o755), os.WriteFile(filepath.Join(to, "_quorumta"), []byte("#compdef quorumta\n"), 0o644))
	}
	return errors.Join(os.Rename(from, to), os.Remove(filepath.Join(share, "zsh")))
}

// clientManPage converts the Markdown text to the man page of the sendmail command. Links are reduced to their
// text.
func (j *job) clientManPage(text []byte) ([]byte, error) {
	_, body, _ := bytes.Cut(text, []byte("\n"))
	body = regexp.MustCompile(`\[([^\]]+)\]\([^)]*\)`).ReplaceAll(body, []byte("$1"))
	body = regexp.MustCompile(`(?m)^## `).ReplaceAll(body, []byte("# "))
	const head = "% QUORUMTA-CLIENT 8\n\n# NAME\n\nquorumta-client, sendmail, mailq, newaliases, rmail, runq - submit mail from local programs\n\n# DESCRIPTION\n\n"
	cmd := exec.Command(filepath.Join(j.StagingDir, "go-md2man"))
	cmd.Stdin = bytes.NewReader(append([]byte(head), body...))
	return cmd.Output()
}

// compressPages replaces each section 5 and 8 man page under dir with a gzipped copy.
func compressPages(dir string) error {
	return filepath.WalkDir(filepath.Join(dir), func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() || (!strings.HasSuffix(path, ".8") && !strings.HasSuffix(path, ".5")) {
			return err
		}
		text, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		return errors.Join(writeCompressed(path+".gz", text), os.Remove(path))
	})
}

// writeCompressed writes text to path with gzip. The output is reproducible.
func writeCompressed(path string, text []byte) error {
	var b bytes.Buffer
	z, err := gzip.NewWriterLevel(&b, gzip.BestCompression)
	if err != nil {
		return err
	}
	if _, err := z.Write(text); err != nil {
		return err
	}
	return errors.Join(z.Close(), os.WriteFile(path, b.Bytes(), 0o644))
}

// stageDocs assembles the files for /usr/share/doc: the manual, upgrade steps, examples, Prometheus and HAProxy
// files for the node, and a changelog and copyright file for both packages.
func (j *job) stageDocs() error {
	doc := filepath.Join(j.StagingDir, "doc/quorumta")
	for from, to := range map[string]string{"docs": ".", "deploy/examples": "examples", "deploy/prometheus": "prometheus", "deploy/haproxy": "haproxy"} {
		if err := os.CopyFS(filepath.Join(doc, to), os.DirFS(filepath.Join(j.Root, from))); err != nil {
			return err
		}
	}
	upgradeSteps, err := os.ReadFile(filepath.Join(j.Root, "CHANGELOG.md"))
	if err != nil {
		return err
	}
	if err := os.WriteFile(filepath.Join(doc, "CHANGELOG.md"), upgradeSteps, 0o644); err != nil {
		return err
	}
	for _, name := range programs {
		dir := filepath.Join(j.StagingDir, "doc", name)
		copyright, err := j.copyright(name)
		if err != nil {
			return err
		}
		changes := fmt.Sprintf("%s (%s) unstable; urgency=medium\n\n  * Built from the source tree at this version.\n\n -- %s  %s\n",
			name, j.Version, j.Maintainer, j.CommitTime.Format(time.RFC1123Z))
		if err := errors.Join(
			os.WriteFile(filepath.Join(j.StagingDir, name+".rpm.copyright"), copyright, 0o644),
			os.WriteFile(filepath.Join(j.StagingDir, name+".deb.copyright"), debianCopyright(copyright), 0o644),
		); err != nil {
			return err
		}
		if err := errors.Join(os.MkdirAll(dir, 0o755), writeCompressed(filepath.Join(dir, "changelog.gz"), []byte(changes))); err != nil {
			return err
		}
	}
	return nil
}

// apacheLicense matches the text of the Apache License, which every Debian system already has.
var apacheLicense = regexp.MustCompile(`(?s)[ \t]*Apache License\s+Version 2\.0, January 2004.*?END OF TERMS AND CONDITIONS`)

// debianCopyright replaces the Apache License text in a copyright file with a reference to Debian's copy.
func debianCopyright(copyright []byte) []byte {
	const licenseNote = "The Apache License, Version 2.0, is in /usr/share/common-licenses/Apache-2.0."
	return append([]byte(licenseNote+"\n\n"), apacheLicense.ReplaceAll(copyright, []byte(licenseNote))...)
}

// copyright returns the license of the program, followed by those of all the modules linked into it.
func (j *job) copyright(program string) ([]byte, error) {
	var b bytes.Buffer
	own, err := readLicenses(j.Root)
	if err != nil {
		return nil, err
	}
	if len(own) == 0 {
		own = []byte("quorumta has no license yet.\n")
	}
	fmt.Fprintf(&b, "quorumta\n\n%s", own)
	out, err := j.runCommand("go", "list", "-tags=pebblegozstd", "-deps", "-json=Module", "./cmd/"+program)
	if err != nil {
		return nil, err
	}
	users := map[string][]string{} // modules by license text
	for d := json.NewDecoder(strings.NewReader(out)); ; {
		var p struct {
			Module *struct {
				Path    string `json:"Path"`
				Version string `json:"Version"`
				Dir     string `json:"Dir"`
			} `json:"Module"`
		}
		if err := d.Decode(&p); errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			return nil, err
		}
		if p.Module == nil || p.Module.Version == "" {
			continue
		}
		text, err := readLicenses(p.Module.Dir)
		if err != nil {
			return nil, err
		}
		if name := p.Module.Path + " " + p.Module.Version; !slices.Contains(users[string(text)], name) {
			users[string(text)] = append(users[string(text)], name)
		}
	}
	var texts []string
	for text, names := range users {
		slices.Sort(names)
		texts = append(texts, "\n"+strings.Repeat("-", 72)+"\n"+strings.Join(names, "\n")+"\n\n"+text)
	}
	slices.Sort(texts)
	b.WriteString(strings.Join(texts, ""))
	return b.Bytes(), nil
}

// readLicenses returns the concatenated license and notice files in dir.
func readLicenses(dir string) ([]byte, error) {
	files, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	var all []byte
	for _, f := range files {
		name, _, _ := strings.Cut(strings.ToUpper(f.Name()), ".")
		if f.IsDir() || !slices.Contains([]string{"LICENSE", "LICENCE", "COPYING", "NOTICE", "COPYRIGHT"}, name) {
			continue
		}
		text, err := os.ReadFile(filepath.Join(dir, f.Name()))
		if err != nil {
			return nil, err
		}
		all = append(append(all, text...), '\n')
	}
	return all, nil
}
