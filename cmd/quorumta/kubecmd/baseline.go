package kubecmd

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
)

// annotationField captures the name of the annotation that an item of a downward API volume projects.
var annotationField = regexp.MustCompile(`^metadata\.annotations\['(.+)'\]$`)

// isRollback reports whether Helm is returning to an earlier revision, whose hook it runs as that was rendered.
func (c *checkCmd) isRollback(in installation) bool {
	if in.statefulSet == nil || in.state == nil {
		return false
	}
	latest, err := strconv.Atoi(in.state.Data[keyRevision])
	return err == nil && c.Revision > 0 && c.Revision < latest
}

// installedFiles returns the content of /config in the pods of the installation, by path.
func (r *release) installedFiles(ctx context.Context, in installation) (map[string]string, error) {
	if in.oldFirst != "" {
		old, err := findObject[configMap](ctx, r.api, r.Name+"-config")
		if old == nil {
			return nil, err
		}
		return old.Data, nil
	}
	files := map[string]string{}
	template := in.statefulSet.Spec.Template
	for _, v := range template.Spec.Volumes {
		for _, item := range v.DownwardAPI.Items {
			if m := annotationField.FindStringSubmatch(item.FieldRef.FieldPath); m != nil && v.Name == "config" {
				files[item.Path] = template.Annotations[m[1]]
			}
		}
	}
	return files, nil
}

// writeBaseline recreates the directory of an installed node below dir, with temporary keys, and returns the path of its
// configuration file. It returns "" if that configuration is unusable, so that it excuses no defect.
func (r *release) writeBaseline(ctx context.Context, in installation, dir string) (string, error) {
	files, err := r.installedFiles(ctx, in)
	if err != nil {
		return "", err
	}
	installed := *r
	installed.Volume = dir
	installed.Source = filepath.Join(dir, "config", configFile)
	installed.Files = ""
	for name, text := range files {
		if !filepath.IsLocal(name) {
			continue
		}
		path := filepath.Join(dir, "config", name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600)); err != nil {
			return "", err
		}
		if name == "files/"+configTextFile {
			installed.Files = filepath.Dir(path)
		}
	}
	f, err := installed.inspect(installed.configDir())
	if err == nil {
		err = installed.writeTemporaryNode(f)
	}
	if err != nil {
		r.logf("warning: the installed configuration cannot be loaded, so every defect counts as new: %v", err)
		return "", nil
	}
	return filepath.Join(installed.configDir(), configFile), nil
}
