package main

import (
	"flag"
	"io"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestMistakesAreRefusedWithoutShowingAPassword(t *testing.T) {
	const redis, database = " -redis redis://:secret@127.0.0.1:1 ", " -database postgres://u:secret@127.0.0.1:1/db "
	for args, want := range map[string]string{
		database:        "-database needs -redis",
		redis:           "-redis needs -database",
		"-listen :8080": "serves only 127.0.0.1",
		"-listen 8080":  "host:port",
		"-lock-ttl 1m":  "from 1s to 30s",
		"-lock-wait 1m": "from 0s to 10s",

		"-restart-guard 1s": "at least -lock-ttl",
		"-failover -1s":     "not be negative",

		database + redis + "redis://:secret@127.0.0.1:2":        "by commas",
		database + "-redis redis://:1,secret@127.0.0.1:1":       "percent-encoded",
		redis + "-database postgres://u:1/secret@127.0.0.1/db":  "percent-encoded",
		redis + "-database postgres://u:%zzsecret@127.0.0.1/db": "percent-encoded",
		redis + "-database password=secret":                     "like postgres://",
		redis + "-databse=postgres://u:secret@127.0.0.1/db":     "not defined",
		redis + "-database:postgres://u:secret@127.0.0.1/db":    "not defined",
		"-lock-wait -database=postgres://u:secret@127.0.0.1/db": "invalid value",
		"-webhook u:secret@127.0.0.1":                           "like https://",
	} {
		_, err := parseConfig(strings.Fields(args), func(string) string { return "" }, io.Discard)
		if assert.ErrorContains(t, err, want, args) {
			assert.NotContains(t, err.Error(), "secret")
		}
	}
}

func TestTheEnvironmentSetsURLsThatTheHelpDoesNotShow(t *testing.T) {
	env := map[string]string{
		"PAYMENTS_REDIS":    "redis://:secret@127.0.0.1:1, redis://:secret@127.0.0.1:2",
		"PAYMENTS_DATABASE": "postgres://u:secret@127.0.0.1:1/db",
		"PAYMENTS_WEBHOOK":  "http://127.0.0.1:1/secret",
	}
	getenv := func(name string) string { return env[name] }
	cfg, err := parseConfig([]string{"-webhook", "http://127.0.0.1:2"}, getenv, io.Discard)
	require.NoError(t, err)
	require.Equal(t, []string{"redis://:secret@127.0.0.1:1", "redis://:secret@127.0.0.1:2"}, cfg.redis)
	require.Equal(t, env["PAYMENTS_DATABASE"], cfg.database)
	require.Equal(t, "http://127.0.0.1:2", cfg.webhook, "a flag goes first")

	var help strings.Builder
	_, err = parseConfig([]string{"-help"}, getenv, &help)
	require.ErrorIs(t, err, flag.ErrHelp)
	require.Contains(t, help.String(), "PAYMENTS_DATABASE")
	require.NotContains(t, help.String(), "secret")
}

func TestErrorsOfTheDatabaseAndTheWebhookShowNoSecret(t *testing.T) {
	_, err := connect(config{database: "postgres://127.0.0.1/db?password=secret&sslmode=typo"})
	require.ErrorContains(t, err, "-database")
	require.NotContains(t, err.Error(), "secret")

	gone := httptest.NewServer(nil)
	gone.Close()
	err = toWebhook(gone.URL+"/secret?token=secret")(t.Context(), nil)
	require.ErrorContains(t, err, "webhook")
	require.NotContains(t, err.Error(), "secret")
}
