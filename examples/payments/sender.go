package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"

	"github.com/redlock/redlock/examples/payments/ledger"
)

// toLog returns a sender that writes a line for each event.
func toLog(log *slog.Logger) ledger.Sender {
	return func(_ context.Context, events []ledger.Receipt) error {
		for _, e := range events {
			log.Info("transfer booked", "key", e.Key, "from", e.From, "to", e.To, "amount", e.Amount)
		}
		return nil
	}
}

// toWebhook returns a sender that posts the events as a JSON array. Only a 2xx response counts as a
// delivery. Its errors leave out the URL, which may have a secret.
func toWebhook(url string) ledger.Sender {
	// To follow a redirect could turn the POST into a GET without the events, whose 200 would have
	// them deleted.
	client := &http.Client{CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	return func(ctx context.Context, events []ledger.Receipt) error {
		body, err := json.Marshal(events)
		if err != nil {
			return err
		}
		request, err := http.NewRequestWithContext(ctx, http.MethodPost, url, bytes.NewReader(body))
		if err != nil {
			return errors.New("webhook: invalid URL")
		}
		request.Header.Set("Content-Type", "application/json")
		response, err := client.Do(request)
		if err != nil {
			return fmt.Errorf("webhook: %w", errors.Unwrap(err))
		}
		defer response.Body.Close()
		_, _ = io.CopyN(io.Discard, response.Body, 64<<10) // lets the connection be reused
		if response.StatusCode/100 != 2 {
			return fmt.Errorf("webhook: status %d", response.StatusCode)
		}
		return nil
	}
}
