// Package telemetry sets up the export of traces, metrics and logs.
//
// Spans and metrics are exported over OTLP only if the standard environment variables request it. Metrics are
// also served in Prometheus format, next to /healthz and /readyz. Logs go to a single stream, in UTC, and each
// line carries the IDs of its span. Logging never blocks: lines are dropped and counted if the destination is
// too slow.
//
// Other components receive a tracer, a meter and a logger, and know nothing about exporters.
package telemetry
