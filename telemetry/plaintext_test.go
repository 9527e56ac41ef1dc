package telemetry

import (
	"bufio"
	"context"
	"net"
	"strings"
	"sync"
	"testing"
)

// firstRequest returns "TLS" or the first line that a client sends to the listener.
func firstRequest(t *testing.T, l net.Listener) string {
	t.Helper()
	conn, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	const handshakeRecord = 22
	r := bufio.NewReader(conn)
	if first, _ := r.Peek(1); len(first) == 1 && first[0] == handshakeRecord {
		return "TLS"
	}
	line, err := r.ReadString('\n')
	if err != nil {
		t.Fatal(err)
	}
	return line
}

func TestInsecureVariableOverridesTheScheme(t *testing.T) {
	const grpcPreface = "PRI * "
	for _, c := range []struct{ signal, env, want string }{
		{"TRACES", "ENDPOINT=HOST", grpcPreface},
		{"TRACES", "ENDPOINT=HOST INSECURE=false", "TLS"},
		{"TRACES", "ENDPOINT=https://HOST", "TLS"},
		{"TRACES", "ENDPOINT=https://HOST INSECURE=true", grpcPreface},
		{"TRACES", "ENDPOINT=https://HOST METRICS_INSECURE=true", "TLS"},
		{"TRACES", "ENDPOINT=http://HOST/otlp INSECURE=true TRACES_INSECURE=false", "TLS"},
		{"TRACES", "ENDPOINT=https://HOST/otlp/ INSECURE=true", "POST /otlp/v1/traces "},
		{"TRACES", "ENDPOINT=https://HOST INSECURE=true PROTOCOL=http/protobuf", "POST /v1/traces "},
		{"TRACES", "TRACES_ENDPOINT=https://HOST/Spans INSECURE=true", "POST /Spans "},
		{"METRICS", "ENDPOINT=http://HOST INSECURE=false", "TLS"},
		{"METRICS", "ENDPOINT=https://HOST/otlp METRICS_INSECURE=true", "POST /otlp/v1/metrics "},
	} {
		t.Run(c.signal+" "+c.env, func(t *testing.T) {
			l, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			defer l.Close()
			clearOTelEnv(t)
			for _, signal := range []string{"TRACES", "METRICS"} {
				t.Setenv("OTEL_"+signal+"_EXPORTER", "none")
				t.Setenv("OTEL_EXPORTER_OTLP_"+signal+"_ENDPOINT", "") // restores what Start sets
			}
			t.Setenv("OTEL_"+c.signal+"_EXPORTER", "otlp")
			t.Setenv("OTEL_TRACES_SAMPLER", "always_on")
			t.Setenv("OTEL_EXPORTER_OTLP_TIMEOUT", "500")
			for setting := range strings.FieldsSeq(c.env) {
				name, value, _ := strings.Cut(setting, "=")
				t.Setenv("OTEL_EXPORTER_OTLP_"+name, strings.Replace(value, "HOST", l.Addr().String(), 1))
			}
			tel := start(t, Options{})
			_, span := tel.Tracer("smtp").Start(t.Context(), "message")
			span.End()
			ctx, cancel := context.WithCancel(t.Context())
			var flush sync.WaitGroup
			defer flush.Wait()
			defer cancel()
			flush.Go(func() { _ = tel.Flush(ctx) }) // fails, because no collector responds
			if got := firstRequest(t, l); !strings.HasPrefix(got, c.want) {
				t.Errorf("the exporter sent %q, want %q", got, c.want)
			}
		})
	}
}

func TestOverriddenHTTPSEndpointIsReported(t *testing.T) {
	for env, want := range map[string]int{
		"ENDPOINT=https://c":                                          0,
		"ENDPOINT=https://c INSECURE=false":                           0,
		"ENDPOINT=http://c INSECURE=true":                             0,
		"ENDPOINT=https://c:4317 INSECURE=true CERTIFICATE=/ca.pem":   0,
		"ENDPOINT=https://c:4318 INSECURE=true CERTIFICATE=/ca.pem":   1,
		"ENDPOINT=https://u:pw@localhost INSECURE=TRUE":               1,
		"ENDPOINT=https://c METRICS_INSECURE=true":                    1,
		"METRICS_ENDPOINT=https://c INSECURE=true":                    1,
		"METRICS_ENDPOINT=https://c TRACES_INSECURE=true":             0,
		"ENDPOINT=https://c METRICS_ENDPOINT=https://d INSECURE=true": 2,
	} {
		list := strings.ReplaceAll(" "+env, " ", " OTEL_EXPORTER_OTLP_")
		if got := InsecureWarnings(environment(list)); len(got) != want || strings.Contains(strings.Join(got, ""), "pw") {
			t.Errorf("InsecureWarnings(%s) = %q, want %d without credentials", list, got, want)
		}
	}
}
