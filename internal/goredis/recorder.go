package goredis

import (
	"context"
	"time"

	"github.com/redis/go-redis/v9"
)

// noMetrics is a redis.OTelRecorder that records nothing. Each of our connections has a client of
// its own, and go-redis gives each client a new pool name. With the recorder of
// redis.SetOTelRecorder, every dial would add time series.
type noMetrics struct{}

// Enabled spares go-redis the work of measuring.
func (noMetrics) Enabled() bool { return false }

func (noMetrics) RecordOperationDuration(context.Context, time.Duration, redis.Cmder, int, error, redis.ConnInfo, int) {
}

func (noMetrics) RecordPipelineOperationDuration(context.Context, time.Duration, string, int, int, error, redis.ConnInfo, int) {
}

func (noMetrics) RecordStreamLag(context.Context, time.Duration, redis.ConnInfo, string, string, string) {
}

func (noMetrics) RecordConnectionCreateTime(context.Context, time.Duration, redis.ConnInfo) {}
func (noMetrics) RecordConnectionRelaxedTimeout(context.Context, int, redis.ConnInfo, string, string) {
}
func (noMetrics) RecordConnectionHandoff(context.Context, redis.ConnInfo, string)           {}
func (noMetrics) RecordConnectionWaitTime(context.Context, time.Duration, redis.ConnInfo)   {}
func (noMetrics) RecordConnectionClosed(context.Context, redis.ConnInfo, string, error)     {}
func (noMetrics) RecordError(context.Context, string, redis.ConnInfo, string, bool, int)    {}
func (noMetrics) RecordMaintenanceNotification(context.Context, redis.ConnInfo, string)     {}
func (noMetrics) RecordPubSubMessage(context.Context, redis.ConnInfo, string, string, bool) {}
