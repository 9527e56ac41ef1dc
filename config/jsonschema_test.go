package config

import (
	"encoding/json"
	"os"
	"os/exec"
	"strings"
	"testing"

	"quorumta/internal/testenv"
)

// validateScript prints whether each of the files is valid under the schema.
const validateScript = `
import json, sys, jsonschema, yaml
job = json.load(sys.stdin)
jsonschema.Draft7Validator.check_schema(job["Schema"])
del yaml.SafeLoader.yaml_implicit_resolvers["o"] # in YAML 1.2, on and off are strings
del yaml.SafeLoader.yaml_implicit_resolvers["="]
for text in job["Files"]:
    print(jsonschema.Draft7Validator(job["Schema"]).is_valid(json.loads(json.dumps(yaml.safe_load(text)))))
`

// A real validator accepts valid files under the JSON Schema, and rejects typical mistakes.
func TestJSONSchema(t *testing.T) {
	python := testenv.RequirePython(t, "python3-jsonschema and python3-yaml", "jsonschema", "yaml")
	everything, err := os.ReadFile("../test/compat/testdata/everything.yaml")
	if err != nil {
		t.Fatal(err)
	}
	valid := []string{
		example, string(everything), standardNames, legacyNames(standardNames), "include: [a.yaml]\nrouters: [{include: r/*.yaml}, {name: a, mx: }]",
		`{limits: {recipients: "${env.N}"}, nets: {a: "${env.NETS}"}, log: {level: "${env.L}"}, transports: [{name: a, smtp: {ip: 4, auth: {user: a}}}]}`,
		"cluster: {shards: 0, tls: {ca: a}}", "srs: {domain: a, secret: b, length: 0, hash: ''}", "limits: {recipients: 100}",
	}
	invalid := []string{
		"routres: []", "routers: [{name: a, hots: [a]}]", "log: {level: loud}", "limits: {recipients: many}",
		"routers: [{name: a, unseen: 3}]", "routers: {name: a}", "nets: {a: {fil: x}}",
		"routers: [{mx: }]", "srs: {domain: a}", "srs: {domain: a, secret: b, length: 3}", "cluster: {shards: 4096}", "limits: {recipients: 0}",
	}
	text, err := Schema().JSON("test")
	if err != nil {
		t.Fatal(err)
	}
	files := append(valid, invalid...)
	job, err := json.Marshal(struct {
		Schema json.RawMessage
		Files  []string
	}{text, files})
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), python, "-c", validateScript)
	cmd.Stdin = strings.NewReader(string(job))
	out, err := cmd.CombinedOutput()
	verdicts := strings.Fields(string(out))
	if err != nil || len(verdicts) != len(files) {
		t.Fatalf("%v: %s", err, out)
	}
	for i, verdict := range verdicts {
		if (verdict == "True") != (i < len(valid)) {
			t.Errorf("valid = %s for:\n%s", verdict, files[i])
		}
	}
}

func TestJSONSchemaDefaultsHaveTheTypeOfTheirKey(t *testing.T) {
	text, err := Schema().JSON("test")
	if err != nil {
		t.Fatal(err)
	}
	compact := strings.Join(strings.Fields(string(text)), "")
	for _, want := range []string{`"21d"`, `"0666"`, `"1.2"`, `"!message.bulk"`, `1.5`, `0`, `true`, `false`, `[71,72,73,74,75]`} {
		if !strings.Contains(compact, `"default":`+want) {
			t.Errorf("no key has the default %s", want)
		}
	}
}
