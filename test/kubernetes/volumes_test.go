package kubernetes

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"
)

// startProvisioner creates a volume for each claim. Like network storage, the volumes can move between nodes.
func (c *cluster) startProvisioner() {
	ctx := c.t.Context()
	must(c.t, c.api.call(ctx, http.MethodPost, "/apis/storage.k8s.io/v1/storageclasses", fields{
		"metadata":    fields{"name": "standard", "annotations": fields{"storageclass.kubernetes.io/is-default-class": "true"}},
		"provisioner": "test.example/directory", "allowVolumeExpansion": true,
	}))
	provided := map[string]bool{}
	c.repeat(100*time.Millisecond, func() {
		for _, claim := range c.claims.list() {
			m := claim.Metadata
			if provided[m.UID] {
				continue
			}
			provided[m.UID] = true
			dir := c.path("volumes", m.UID)
			reportUnlessDone(c.t, "provide a volume", errors.Join(os.MkdirAll(filepath.Join(dir, "lost+found"), 0o700), os.Chmod(dir, 0o755),
				c.api.call(ctx, http.MethodPost, "/api/v1/persistentvolumes", fields{"metadata": fields{"name": m.UID}, "spec": fields{
					"storageClassName": "standard", "accessModes": []string{"ReadWriteOnce"}, "hostPath": fields{"path": dir},
					"capacity": fields{"storage": claim.Spec.Resources.Requests.Storage},
					"claimRef": fields{"namespace": m.Namespace, "name": m.Name, "uid": m.UID},
				}})))
		}
	})
}

// volume is a directory that a pod's containers can mount.
type volume struct {
	dir   string
	files map[string]projectedFile // the current contents of a projected volume, otherwise nil
}

type projectedFile struct {
	data string
	mode fs.FileMode
	uid  int
}

// syncVolumes sets up the pod's volumes, or updates those that are projected.
func (p *pod) syncVolumes(ctx context.Context) error {
	p.volumesMu.Lock()
	defer p.volumesMu.Unlock()
	var errs []error
	for _, spec := range p.Spec.Volumes {
		if err := p.syncVolumeLocked(ctx, spec); err != nil {
			errs = append(errs, fmt.Errorf("volume %s: %w", spec.Name, err))
		}
	}
	return errors.Join(errs...)
}

func (p *pod) syncVolumeLocked(ctx context.Context, spec volumeSpec) error {
	old, exists := p.volumes[spec.Name]
	v, security := volume{dir: filepath.Join(p.dir, "volumes", spec.Name)}, p.Spec.SecurityContext
	var err error
	switch {
	case exists && old.files == nil:
		return nil
	case spec.EmptyDir != nil:
		err = errors.Join(os.MkdirAll(v.dir, 0o755), os.Chmod(v.dir, 0o777), applyGroup(v.dir, security.FSGroup, 0o660))
	case spec.PersistentVolumeClaim != nil:
		claim, _ := p.cluster.claims.get(p.Metadata.Namespace, spec.PersistentVolumeClaim.ClaimName)
		if claim.Spec.VolumeName == "" {
			return errors.New("the claim is not bound")
		}
		v.dir = p.cluster.path("volumes", claim.Spec.VolumeName)
		if security.FSGroupChangePolicy != "OnRootMismatch" || !hasGroup(v.dir, security.FSGroup) {
			err = applyGroup(v.dir, security.FSGroup, 0o660)
		}
	default:
		if v.files, err = p.projectLocked(ctx, spec); err == nil && (!exists || !maps.Equal(v.files, old.files)) {
			err = writeProjection(v, security.FSGroup)
		}
	}
	if err == nil {
		p.volumes[spec.Name] = v
	}
	return err
}

// projectLocked returns the files that a Secret, ConfigMap, downward API or projected volume should have.
func (p *pod) projectLocked(ctx context.Context, spec volumeSpec) (map[string]projectedFile, error) {
	files, sources, defaultMode := map[string]projectedFile{}, []projection{spec.projection}, new(0o644)
	if spec.Projected != nil {
		sources, defaultMode = spec.Projected.Sources, cmp.Or(spec.Projected.DefaultMode, defaultMode)
	}
	for _, source := range sources {
		if source.ServiceAccountToken != nil {
			file, err := p.tokenLocked(ctx, fs.FileMode(*defaultMode))
			if err != nil {
				return nil, err
			}
			files[source.ServiceAccountToken.Path] = file
			continue
		}
		ref := cmp.Or(source.Secret, source.ConfigMap, source.DownwardAPI)
		if ref == nil {
			return nil, errors.New("this type of volume is not simulated")
		}
		data, err := p.readKeys(source.Secret, source.ConfigMap)
		if err != nil {
			return nil, err
		}
		mode := cmp.Or(ref.DefaultMode, defaultMode)
		if len(ref.Items) == 0 {
			for key, value := range data {
				files[key] = projectedFile{data: value, mode: fs.FileMode(*mode)}
			}
		}
		for _, item := range ref.Items {
			value, ok := data[item.Key]
			if item.FieldRef != nil {
				value, ok = p.field(item.FieldRef.FieldPath)
			}
			if ok {
				files[item.Path] = projectedFile{data: value, mode: fs.FileMode(*cmp.Or(item.Mode, mode))}
			} else if !ref.Optional {
				return nil, fmt.Errorf("the source of %s does not exist", item.Path)
			}
		}
	}
	return files, nil
}

// tokenLocked returns a service account token that is valid as long as the pod exists.
func (p *pod) tokenLocked(ctx context.Context, mode fs.FileMode) (projectedFile, error) {
	if p.token == "" {
		response, err := fetch[struct{ Status struct{ Token string } }](ctx, p.cluster.api, http.MethodPost,
			objectPath(p.Metadata.Namespace, "serviceaccounts", p.Spec.ServiceAccountName)+"/token", fields{"spec": fields{
				"expirationSeconds": 86400, "boundObjectRef": fields{"apiVersion": "v1", "kind": "Pod", "name": p.Metadata.Name, "uid": p.Metadata.UID},
			}})
		if err != nil {
			return projectedFile{}, err
		}
		p.token = response.Status.Token
	}
	security := p.Spec.SecurityContext
	if security.RunAsUser != nil || security.FSGroup != nil {
		mode = 0o600
	}
	return projectedFile{data: p.token, mode: mode, uid: *cmp.Or(security.RunAsUser, new(0))}, nil
}

// readKeys returns the contents of the Secret or the ConfigMap, whichever is given.
func (p *pod) readKeys(secret, configMap *reference) (map[string]string, error) {
	ref := cmp.Or(secret, configMap)
	if ref == nil {
		return nil, nil
	}
	name, data := cmp.Or(ref.Name, ref.SecretName), map[string]string{}
	var binary map[string][]byte
	var found bool
	if secret != nil {
		object, ok := p.cluster.secrets.get(p.Metadata.Namespace, name)
		binary, found = object.Data, ok
	} else {
		object, ok := p.cluster.configMaps.get(p.Metadata.Namespace, name)
		binary, found = object.BinaryData, ok
		maps.Copy(data, object.Data)
	}
	if !found && !ref.Optional {
		return nil, fmt.Errorf("%s does not exist", name)
	}
	for key, value := range binary {
		data[key] = string(value)
	}
	return data, nil
}

// writeProjection replaces a volume's files as the kubelet does: it fills a new directory, points the link
// ..data to it and deletes the old directory. The visible names are links through ..data.
func writeProjection(v volume, group *int) error {
	version, data := time.Now().Format("..2006_01_02_15_04_05.000000000"), filepath.Join(v.dir, "..data")
	errs := []error{os.MkdirAll(filepath.Join(v.dir, version), 0o755)}
	keep := []string{"..data", version}
	for name, file := range v.files {
		path := filepath.Join(v.dir, version, name)
		errs = append(errs, os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(file.data), 0),
			os.Chmod(path, file.mode), os.Chown(path, file.uid, 0))
		top, _, _ := strings.Cut(name, "/")
		keep = append(keep, top)
	}
	errs = append(errs, applyGroup(v.dir, group, 0o440), os.Symlink(version, data+"_tmp"), os.Rename(data+"_tmp", data))
	for _, name := range keep[2:] {
		if err := os.Symlink("..data/"+name, filepath.Join(v.dir, name)); !errors.Is(err, fs.ErrExist) {
			errs = append(errs, err)
		}
	}
	entries, err := os.ReadDir(v.dir)
	for _, entry := range entries {
		if !slices.Contains(keep, entry.Name()) {
			errs = append(errs, os.RemoveAll(filepath.Join(v.dir, entry.Name())))
		}
	}
	return errors.Join(append(errs, err)...)
}

// applyGroup applies a pod's fsGroup, if it has one: it changes the group of every file and adds permissions.
func applyGroup(dir string, group *int, permissions fs.FileMode) error {
	if group == nil {
		return nil
	}
	return filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
		if err != nil || info.Mode()&fs.ModeSymlink != 0 {
			return err
		}
		mode := info.Mode() | permissions
		if info.IsDir() {
			mode |= fs.ModeSetgid | 0o110
		}
		return errors.Join(os.Chown(path, -1, *group), os.Chmod(path, mode))
	})
}

// hasGroup reports whether applyGroup would leave the directory itself unchanged.
func hasGroup(dir string, group *int) bool {
	const want = syscall.S_ISGID | 0o770
	var stat syscall.Stat_t
	return group != nil && syscall.Stat(dir, &stat) == nil && int(stat.Gid) == *group && stat.Mode&want == want
}
