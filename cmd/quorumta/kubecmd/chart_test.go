package kubecmd

import (
	"flag"
	"os/exec"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

const chartDir = "../../../deploy/kubernetes/chart"

var helm = flag.String("helm", "", "path of the helm program, for the tests that render the chart")

// render returns the output of "helm template".
func render(t *testing.T, values string, flags ...string) (string, error) {
	if *helm == "" {
		t.Skip("renders the chart; run with -helm PROGRAM")
	}
	cmd := exec.CommandContext(t.Context(), *helm, append([]string{"template", "mail", chartDir, "-f", "-"}, flags...)...)
	cmd.Stdin = strings.NewReader(values)
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func TestChartRendersValidConfigurations(t *testing.T) {
	t.Setenv("QUORUMTA_NODE", "mail-0")
	for values, want := range map[string]string{
		"{}": "trusted: 127.0.0.1 ::1 $",
		"config: {known_sites: {providers: [{name: yahoo, off: true}]}}": `"off": true`,
		"config: {known_sites: {circuit_breaker: off}}":                  `circuit_breaker: "off"`,
		"config: {lists: {'no': ['no', '0660']}}":                        `- "0660"`,
		"nodes: 5": "replicas: 5",
		"config: {retry_limits: {per_message: false}}":                                                "per_message: false",
		"config: {nets: {trusted: [192.0.2.0/24]}}":                                                   "- 192.0.2.0/24",
		"config: {hostname: relay.corp.example, cluster: {zone: fra, listen: ':7901'}}":               "mail-1.mail-nodes.default.svc:7901",
		"config: {admin: {metrics: ':9200'}, tls: {clients: ca.pem}}":                                 "metrics: :9200",
		"config: {routers: [{name: r, mx: {}, tls: off, dane: off}, {name: s, mx: {}, mta_sts: on}]}": `mta_sts: "on"`,
		"config: {listeners: [{name: l, address: ':2525', extensions: {DSN: off}}]}":                  `DSN: "off"`,
		"{zones: {enabled: true}, config: {cluster: {acknowledge: zones}}}":                           `zone: "unknown"`,
		"config: {limits: {message: 20000000}}":                                                       "message: 20000000",
		`config: {tls: {acme: {http: ':8080'}}, listeners: [{name: l, address: ':2525', tls: offer, certificate: c}],
  acme: {directory: 'https://ca.example/', terms: accepted, certificates: [{name: c, names: [mx.corp.example]}]}}`: "terms: accepted",
	} {
		out, err := render(t, values, "--show-only", "templates/nodes.yaml")
		var set yaml.Node
		if err != nil || yaml.Unmarshal([]byte(out), &set) != nil {
			t.Fatalf("%s: %v\n%s", values, err, out)
		}
		f := newFixture(t)
		if strings.Contains(out, "QUORUMTA_ZONE_LABEL") {
			f.release.ZoneLabel = "zone"
		}
		f.write(f.release.Source,
			yamlChild(yamlChild(yamlChild(yamlChild(yamlChild(&set, "spec"), "template"), "metadata"), "annotations"), "quorumta/config").Value)
		file, err := f.release.inspect(f.release.configDir())
		f.must(err)
		if err := f.release.validateConfig(t.Context(), passesCheck, file, CheckRequest{}); err != nil {
			t.Fatalf("%s: %v", values, err)
		}
		if text := f.read(f.etc(configFile)); !strings.Contains(text, want) || hasOldTrust(text) {
			t.Errorf("%s: the configuration lacks %q:\n%s", values, want, text)
		}
	}
}

func TestChartRejectsInvalidValues(t *testing.T) {
	for values, want := range map[string]string{
		"nodes: 4":                                                 "odd",
		"image: {tag: 1.10}":                                       "image.tag",
		"config: {lists: {countries: [dk, no]}}":                   "config.lists.countries[1]",
		"config: {lists: {no: [oslo]}}":                            "a key as a boolean",
		"config: {lists: {optional: [no]}}":                        "config.lists.optional[0]",
		"config: {listeners: [{mode: 0660}]}":                      "config.listeners[0].mode",
		"config: {transports: [{smtp: {auth: {password: 0123}}}]}": "auth.password",
		"config: {limits: {message: 12345678901234567890}}":        "config.limits.message",
		"env: [{name: A, value: no}]":                              "env",
		"podLabels: {on: call}":                                    "true",
		"files: {../a: b}":                                         "../a",
		"nodes: -1":                                                "nodes",
		"node: 5":                                                  "node",
		"skipChecks: [size]":                                       "skipChecks",
		"config: {data: /tmp/queue}":                               "data",
		"config: {admin: {metrics: '127.0.0.1:9125'}}":             "metrics",
	} {
		if out, err := render(t, values); err == nil || !strings.Contains(out, want) {
			t.Errorf("%s: got %v, want an error about %s", values, err, want)
		}
	}
}

func TestChartRendersTheSameForUpgrades(t *testing.T) {
	const values = `{serviceMonitor: {enabled: true, job: relay}, prometheusRule: {enabled: true}, secrets: [a.b], configMaps: [c],
  podSecurityContext: {runAsUser: null, runAsGroup: null, fsGroup: null}}`
	install, err := render(t, values)
	if upgrade, _ := render(t, values, "--is-upgrade"); err != nil || install != upgrade {
		t.Fatalf("an installation (%v) differs from an upgrade:\n%s", err, install)
	}
	for text, want := range map[string]bool{"kind: ServiceMonitor": true, `up{job="relay"}`: true, "runAsUser": false, "kind: Secret": false} {
		if strings.Contains(install, text) != want {
			t.Errorf("the output contains %q: %v, want %v", text, !want, want)
		}
	}
}

func TestChartRendersPodSettings(t *testing.T) {
	for _, c := range []struct{ values, want string }{
		{"{}", `sidecar.istio.io/inject: "false"`},
		{"podAnnotations: null", "linkerd.io/inject: disabled"},
		{`podLabels: {sidecar.istio.io/inject: "true"}`, `sidecar.istio.io/inject: "true"`},
		{"podAnnotations: {linkerd.io/inject: enabled}", "linkerd.io/inject: enabled"},
		{"encryptionSecret: keys", "key_file: /encryption/encryption.keys"},
		{"encryptionSecret: keys", `{name: encryption, secret: {secretName: "keys", defaultMode: 0440, optional: false}}`},
		{"encryptionSecret: keys", "{name: encryption, mountPath: /encryption, readOnly: true}"},
	} {
		out, err := render(t, c.values, "--show-only", "templates/nodes.yaml")
		if err != nil || !strings.Contains(out, c.want) {
			t.Errorf("%s: the pods lack %s (%v):\n%s", c.values, c.want, err, out)
		}
	}
}

func TestChartRendersObjectSettings(t *testing.T) {
	const ports = `service: {ports: [{name: smtp, port: 25, targetPort: 2525}, {name: submission, port: 587, targetPort: 2525},
  {name: api, port: 7980}, {name: metrics, port: 80, targetPort: 8080}, {name: a-rather-long-name, port: 2465}]}`
	for _, c := range []struct {
		values, text string
		count        int
	}{
		{ports, "containerPort:", 6},
		{ports, "- {containerPort:", 2},
		{"image: {tag: '20261231'}", `"quorumta:20261231"`, 4},
		{"storage: {size: 21474836480}", "storage: 21474836480", 1},
		{"storage: {className: 'no'}", `storageClassName: "no"`, 1},
		{"service: {type: LoadBalancer, loadBalancerSourceRanges: [192.0.2.0/24]}", `loadBalancerSourceRanges: ["192.0.2.0/24"]`, 1},
		{"{podLabels: {team: mail}, podAnnotations: {team: mail}}", "team: mail", 4},
		{"podLabels: {sidecar.istio.io/inject: 'true'}", `sidecar.istio.io/inject: "false"`, 1},
		{"checkWait: 1000000", "activeDeadlineSeconds: 1000600", 1},
		{"files: {removed: null}", "--files", 0},
	} {
		out, err := render(t, c.values)
		if got := strings.Count(out, c.text); err != nil || got != c.count {
			t.Errorf("%s: %q appears %d times, want %d (%v):\n%s", c.values, c.text, got, c.count, err, out)
		}
	}
}

func TestChartPassesTextUnchanged(t *testing.T) {
	const text = "  no: 0660\r\n---\n\t{{ .Values }} \\<no value> \"'\u0085\u00a0\u2028\x7f é 😀 \n\n"
	f := newFixture(t)
	path := f.release.Source
	f.write(path, text)
	for _, template := range []string{"templates/nodes.yaml", "templates/check.yaml"} {
		out, err := render(t, "{}", "--show-only", template, "--set-file", "configText="+path+",files.tables/a="+path)
		if err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		var last yaml.Node
		f.must(yaml.Unmarshal([]byte(out[strings.LastIndex(out, "\napiVersion:"):]), &last))
		annotations := yamlChild(yamlChild(yamlChild(yamlChild(&last, "spec"), "template"), "metadata"), "annotations")
		for _, name := range []string{"quorumta/file-0", "quorumta/file-1"} {
			if got := yamlChild(annotations, name).Value; got != text {
				t.Errorf("%s: %s is %q, want %q", template, name, got, text)
			}
		}
	}
	for content, want := range map[string]string{"J\xfcrgen": "not UTF-8", strings.Repeat("x", 200001): "the limit"} {
		f.write(path, content)
		if out, err := render(t, "{}", "--set-file", "files.a="+path); err == nil || !strings.Contains(out, want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
	}
}
