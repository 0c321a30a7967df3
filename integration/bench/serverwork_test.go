package bench

import (
	"context"
	"fmt"
	"strconv"
	"testing"

	"github.com/redlock/redlock/integration/servers"
	"github.com/stretchr/testify/require"
)

// serverWork is what a server has done, by its own counters.
type serverWork struct {
	micros   float64 // of processor time
	commands float64 // with those that scripts call
	sets     float64 // calls of SET, which is redsync's acquire
	bytes    float64 // received and sent, without what TLS adds
}

// workOf returns the mean work of the servers since they started.
func workOf(b testing.TB, all ...*servers.Server) (w serverWork) {
	for _, s := range all {
		info := s.Client().WithTimeout(setUpTimeout).InfoMap(context.Background(), "all")
		require.NoError(b, info.Err())
		field := func(section, name string) float64 {
			v, err := strconv.ParseFloat(info.Item(section, name), 64)
			require.NoError(b, err, name)
			return v
		}
		w.micros += 1e6 * (field("CPU", "used_cpu_sys") + field("CPU", "used_cpu_user"))
		w.commands += field("Stats", "total_commands_processed")
		w.bytes += field("Stats", "total_net_input_bytes")
		w.bytes += field("Stats", "total_net_output_bytes")
		var sets float64 // the line is missing until the first SET
		_, _ = fmt.Sscanf(info.Item("Commandstats", "cmdstat_set"), "calls=%f", &sets)
		w.sets += sets
	}
	return w.each(serverWork{}, float64(len(all)))
}

// each returns the growth since base, divided by n.
func (w serverWork) each(base serverWork, n float64) serverWork {
	return serverWork{
		micros:   (w.micros - base.micros) / n,
		commands: (w.commands - base.commands) / n,
		sets:     (w.sets - base.sets) / n,
		bytes:    (w.bytes - base.bytes) / n,
	}
}
