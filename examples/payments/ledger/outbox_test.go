package ledger

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestTheOutboxKeepsBookedTransfersUntilTheyAreDelivered(t *testing.T) {
	l := newSite(t).open(map[string]int64{"a": 100, "b": 0})
	booked := Transfer{"booked", "a", "b", 30}
	_, err := l.settle([]Transfer{booked, {"refused", "a", "b", 100}}, regular)
	require.NoError(t, err)
	for _, failure := range []error{io.EOF, nil} {
		var got []Receipt
		_, err := l.deliver(t.Context(), &window{size: maxEvents}, func(_ context.Context, events []Receipt) error {
			got = events
			return failure
		})
		require.ErrorIs(t, err, failure)
		require.Equal(t, []Receipt{{booked, Booked}}, got)
	}
	_, events, err := l.readEvents(t.Context(), window{size: maxEvents})
	require.NoError(t, err)
	require.Empty(t, events)
}

func TestWhatTheReceiverRefusesDoesNotBlockTheOutbox(t *testing.T) {
	for name, refuses := range map[string]func([]Receipt) bool{
		"a large delivery": func(events []Receipt) bool { return len(events) > 2 },
		"one event": func(events []Receipt) bool {
			return slices.ContainsFunc(events, func(e Receipt) bool { return e.Key == "0" })
		},
	} {
		t.Run(name, func(t *testing.T) {
			l := newSite(t).open(map[string]int64{"a": 100, "b": 0})
			var batch []Transfer
			for i := range 5 {
				batch = append(batch, Transfer{fmt.Sprint(i), "a", "b", 1})
			}
			_, err := l.settle(batch, regular)
			require.NoError(t, err)

			// The receiver relents once it has got the last event.
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			got, refusals := map[string]bool{}, 0
			_ = l.SendOutbox(ctx, func(_ context.Context, events []Receipt) error {
				if !got["4"] && refuses(events) {
					if refusals++; refusals == 5 {
						cancel()
					}
					return errors.New("refused")
				}
				for _, e := range events {
					got[e.Key] = true
				}
				if len(got) == len(batch) {
					cancel()
				}
				return nil
			})
			require.Len(t, got, len(batch))
		})
	}
}

func TestAnEventThatCannotBeDecodedIsReportedAndDoesNotBlockTheOutbox(t *testing.T) {
	l := newSite(t).open(map[string]int64{"a": 100, "b": 0})
	_, err := l.settle([]Transfer{{"0", "a", "b", 1}, {"1", "a", "b", 1}, {"2", "a", "b", 1}}, regular)
	require.NoError(t, err)
	_, err = l.cfg.DB.Exec(`UPDATE outbox SET event = 'damaged' WHERE seq = 2`)
	require.NoError(t, err)

	var got []Receipt
	var failures error
	w := &window{size: maxEvents}
	for range 10 {
		_, err := l.deliver(t.Context(), w, func(_ context.Context, events []Receipt) error {
			got = append(got, events...)
			return nil
		})
		failures = errors.Join(failures, err)
	}
	require.Len(t, got, 2)
	require.ErrorContains(t, failures, "event 2")
}

func TestTheOutboxGoesOnAfterAnErrorOfTheDatabase(t *testing.T) {
	l := newSite(t).open(map[string]int64{"a": 100, "b": 0})
	_, err := l.settle([]Transfer{{"key", "a", "b", 1}}, regular)
	require.NoError(t, err)
	_, err = l.cfg.DB.Exec(`CREATE TRIGGER broken BEFORE DELETE ON outbox BEGIN SELECT RAISE(FAIL, 'the disk is full'); END`)
	require.NoError(t, err)
	var logged strings.Builder
	l.cfg.Log = slog.New(slog.NewTextHandler(&logged, nil))

	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	deliveries := 0
	require.NoError(t, l.SendOutbox(ctx, func(context.Context, []Receipt) error {
		if deliveries++; deliveries == 2 {
			cancel()
		}
		return nil
	}))
	require.Equal(t, 2, deliveries)
	require.Contains(t, logged.String(), "the disk is full")
}
