// Package sdktest tests the metrics and spans of the otel module with OpenTelemetry's SDK, on
// embedded nodes. In that module, these tests would raise the SDK of every service that uses it.
package sdktest
