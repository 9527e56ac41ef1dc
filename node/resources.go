package node

import (
	"log/slog"

	"quorumta/internal/pressure"
	"quorumta/telemetry"
)

// resourceGauges reports memory and file descriptor pressure.
type resourceGauges struct {
	memoryGauge     *pressure.MemoryMonitor
	descriptorGauge *pressure.FileMonitor
	telemetry       *telemetry.Telemetry
	log             *slog.Logger
}

// newResourceGauges creates the gauges and their metrics.
func newResourceGauges(memory pressure.MemoryOptions, t *telemetry.Telemetry) (gauges *resourceGauges, err error) {
	gauges = &resourceGauges{telemetry: t, log: t.Log()}
	memory.Log = gauges.log
	memory.Meter = t.Meter("memory")
	gauges.memoryGauge, err = pressure.NewMemoryMonitor(memory)
	if err != nil {
		return nil, err
	}
	gauges.descriptorGauge, err = pressure.NewFileMonitor(gauges.log, t.Meter("files"))
	return gauges, err
}
