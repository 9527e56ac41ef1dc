package compile

import (
	"fmt"
	"reflect"
	"slices"
	"testing"

	"quorumta/config"
	"quorumta/config/value"
)

// setSample gives a field a value that differs from its default. "off" is a keyword, a name and an invalid expression.
func setSample(v reflect.Value) {
	switch v.Kind() {
	case reflect.String:
		v.SetString("off")
	case reflect.Bool:
		v.SetBool(true)
	case reflect.Int, reflect.Int64:
		v.SetInt(2)
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		setSample(v.Index(0))
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		if v.Elem().Kind() == reflect.String {
			setSample(v.Elem())
		}
	}
}

// Router keys are copied by hand, so one that is forgotten would be accepted and ignored.
func TestEveryRouterKeyIsCompiled(t *testing.T) {
	hosts := config.Hosts{{"192.0.2.1"}}
	onlyForMX := []string{"MTASTS"}
	f := load(t, t.TempDir(), "")
	isCompiled := func(r config.Router, field func(*config.Router) reflect.Value) bool {
		before := fmt.Sprint(compileRouter(f, &r, nil))
		r.Upstreams = slices.Clone(r.Upstreams)
		setSample(field(&r))
		return fmt.Sprint(compileRouter(f, &r, nil)) != before
	}
	withUpstream := config.Router{Upstreams: []config.Upstream{{Hosts: hosts}}}
	for _, key := range reflect.VisibleFields(reflect.TypeFor[config.Router]()) {
		field := func(r *config.Router) reflect.Value { return reflect.ValueOf(r).Elem().FieldByIndex(key.Index) }
		r := config.Router{Hosts: hosts}
		if slices.Contains(onlyForMX, key.Name) {
			r = config.Router{MX: new(value.MX)}
		}
		if !isCompiled(r, field) {
			t.Errorf("compileRouter ignores Router.%s", key.Name)
		}
	}
	for _, key := range reflect.VisibleFields(reflect.TypeFor[config.Upstream]()) {
		field := func(r *config.Router) reflect.Value {
			return reflect.ValueOf(&r.Upstreams[0]).Elem().FieldByIndex(key.Index)
		}
		if !isCompiled(withUpstream, field) {
			t.Errorf("UpstreamRouter or hostOptions ignores Upstream.%s", key.Name)
		}
	}
}

// An upstream replaces some fields of its compiled router. The keys behind those fields must reach it by another way.
func TestUpstreamsInheritTheirRoutersKeys(t *testing.T) {
	f := load(t, t.TempDir(), "")
	hosts := config.Hosts{{"192.0.2.1"}}
	for _, key := range reflect.VisibleFields(reflect.TypeFor[config.Router]()) {
		if slices.Contains([]string{"Hosts", "Upstreams", "MX"}, key.Name) { // each excludes the others
			continue
		}
		r := config.Router{Upstreams: []config.Upstream{{Hosts: hosts}}}
		setSample(reflect.ValueOf(&r).Elem().FieldByIndex(key.Index))
		compiled, _ := compileRouter(f, &r, nil) // the sample is no valid expression
		upstream := reflect.ValueOf(compiled.HostOptions.Upstreams[0])
		for _, field := range reflect.VisibleFields(upstream.Type()) {
			want := reflect.ValueOf(compiled).FieldByName(field.Name)
			if field.Name != "Hosts" && want.IsValid() && !reflect.DeepEqual(upstream.FieldByIndex(field.Index).Interface(), want.Interface()) {
				t.Errorf("with Router.%s set, an upstream does not inherit %s; see UpstreamRouter and hostOptions", key.Name, field.Name)
			}
		}
	}
}
