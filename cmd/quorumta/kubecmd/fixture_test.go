package kubecmd

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"quorumta/cmd/quorumta/cli"
	"quorumta/node"
)

// testConfig is a configuration like that of the chart.
const testConfig = chartHeader + `
node: mail-0
hostname: mail-0.corp.example
postmaster: ops@corp.example
data: ../data
admin: {socket: /run/quorumta/admin.sock}
cluster:
  members: {mail-0: "127.0.0.1:1", mail-1: "127.0.0.1:2", mail-2: "127.0.0.1:3"}
  tls: {ca: ca.pem, cert: mail-0.pem, key: mail-0.key, ca_key: ca.key}
tls: {cert: mx.pem, key: mx.key}
routers: [{name: out, hosts: ["127.0.0.1:9"]}]
`

// object is a decoded JSON object.
type object = map[string]any

// fixture is the pod mail-0 and an API server that stores objects in memory.
type fixture struct {
	t       *testing.T
	release release
	// maintenance is passed to the hook.
	maintenance bool

	mu      sync.Mutex
	objects map[string]object // by "RESOURCE/NAME"
}

func newFixture(t *testing.T) *fixture {
	f, dir := &fixture{t: t, objects: map[string]object{}}, t.TempDir()
	server := httptest.NewTestServer(t, f)
	f.release = release{
		Name: "mail", Namespace: "relay", Nodes: 3, Node: "mail-0", Source: filepath.Join(dir, configFile), Volume: t.TempDir(), log: io.Discard,
		api: &kubeClient{URL: "http://kubernetes", Namespace: "relay", HTTP: server.Client(), TokenFile: os.DevNull},
	}
	f.write(f.release.Source, testConfig)
	return f
}

func (f *fixture) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	f.mu.Lock()
	defer f.mu.Unlock()
	var body object
	_ = json.NewDecoder(r.Body).Decode(&body) // GET has none
	key := path.Base(path.Dir(r.URL.Path)) + "/" + path.Base(r.URL.Path)
	if r.Method == http.MethodPost {
		key = path.Base(r.URL.Path) + "/" + body["metadata"].(object)["name"].(string)
	}
	switch stored := f.objects[key]; {
	case key == "relay/pods":
		var items []object
		for key, o := range f.objects {
			if strings.HasPrefix(key, "pods/") {
				items = append(items, o)
			}
		}
		_ = json.NewEncoder(w).Encode(object{"items": items})
	case r.Method == http.MethodPost && stored != nil:
		w.WriteHeader(http.StatusConflict)
	case r.Method == http.MethodPost:
		f.objects[key] = body
	case stored == nil:
		w.WriteHeader(http.StatusNotFound)
	case r.Method == http.MethodPatch:
		mergePatch(stored, body)
	case r.Method == http.MethodDelete:
		delete(f.objects, key)
	default:
		_ = json.NewEncoder(w).Encode(stored)
	}
}

// mergePatch applies a JSON merge patch to target.
func mergePatch(target, patch object) {
	for key, value := range patch {
		inner, isObject := value.(object)
		if old, ok := target[key].(object); ok && isObject {
			mergePatch(old, inner)
		} else if target[key] = value; value == nil {
			delete(target, key)
		}
	}
}

// put stores an object, or deletes it if o is nil.
func (f *fixture) put(key string, o object) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.objects[key] = o; o == nil {
		delete(f.objects, key)
	}
}

// putPods stores one pod per letter: R is ready, r is running but not ready, and any other is not running. revisions
// has a letter per pod as well, or is empty.
func (f *fixture) putPods(states, revisions string) {
	for i, state := range states {
		meta, status := object{"name": f.release.podName(i)}, object{}
		if revisions != "" {
			meta["labels"] = object{"controller-revision-hash": revisions[i : i+1]}
		}
		if state == 'R' {
			status["conditions"] = []object{{"type": "Ready", "status": "True"}}
		}
		if state == 'R' || state == 'r' {
			status["containerStatuses"] = []object{{"name": nodeContainer, "state": object{"running": object{}}}}
		}
		f.put("pods/"+f.release.podName(i), object{"metadata": meta, "status": status})
	}
}

// putOldRelease stores the objects of version 1 of the chart.
func (f *fixture) putOldRelease(first, trusted string) {
	containers := []object{{"env": []object{{"name": "QUORUMTA_FIRST", "value": first}}}}
	f.put("statefulsets/mail", object{"spec": object{"template": object{"spec": object{"containers": containers}}}})
	f.put("configmaps/mail-config", object{"metadata": object{"name": "mail-config"}, "data": object{configFile: "nets: {trusted: [" + trusted + "]}"}})
}

// check runs the hook, which has a volume of its own.
func (f *fixture) check() error {
	c := checkCmd{Release: f.release, Maintenance: f.maintenance, Wait: pollInterval / 2}
	c.Release.Volume = f.t.TempDir()
	return c.Run(f.t.Context(), cli.Streams{Err: io.Discard}, passesCheck)
}

// passesCheck implements Checker.
func passesCheck(ctx context.Context, q CheckRequest, w io.Writer) bool {
	result, err := node.Check(ctx, node.CheckOptions{Path: q.Path, Baseline: q.Baseline, NoSecrets: q.NoSecrets, AllowDefects: q.AllowDefects})
	result.Print(w)
	return err == nil
}

// prepare makes one attempt of the init container.
func (f *fixture) prepare() error {
	file, err := f.release.inspect(f.release.configDir())
	f.must(err)
	p := preparation{release: &f.release, file: file}
	return p.attempt(f.t.Context(), "machine")
}

// state returns the data of the state ConfigMap, or nil.
func (f *fixture) state() map[string]string {
	state, _ := getObject[configMap](f.t.Context(), f.release.api, "mail-state")
	return state.Data
}

// secret returns the data of a Secret, or nil.
func (f *fixture) secret(name string) fileContents {
	s, _ := getObject[kubeSecret](f.t.Context(), f.release.api, name)
	return s.Data
}

func (f *fixture) patchSecret(name string, data fileContents) {
	f.must(f.release.api.Patch(f.t.Context(), kubeSecret{Name: name, Data: data}))
}

// etc returns the path of a file in the node's directory.
func (f *fixture) etc(name string) string { return filepath.Join(f.release.configDir(), name) }

func (f *fixture) write(path, text string) {
	f.must(os.MkdirAll(filepath.Dir(path), 0o700))
	f.must(os.WriteFile(path, []byte(text), 0o600))
}

func (f *fixture) must(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

// mustFail checks that err contains want.
func (f *fixture) mustFail(err error, want string) {
	f.t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		f.t.Fatalf("got the error %v, want one that contains %q", err, want)
	}
}

func (f *fixture) read(path string) string {
	text, err := os.ReadFile(path)
	f.must(err)
	return string(text)
}
