# Prometheus alerts. docs/telemetry.md says how to get the metrics, and docs/operations.md#alerts what to do.
# They need a scrape interval of 30 s or less. Two numbers follow the library's defaults: 3 s is a tenth of the TTL, and
# 0.0025 a quarter of the drift factor. 900 s stands for the longest work that you expect under a lock.
groups:
  - name: redlock
    rules:
      - alert: RedlockLockLost
        expr: increase(redlock_lost_total[5m]) > 0
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} lost a lock, and its work was cut short"
          action: Its log has a line "lost" with each server's reason. Check what was done before you repeat the work.
          runbook_url: https://github.com/redlock/redlock/blob/main/docs/operations.md#a-lock-was-lost
      - alert: RedlockNoQuorum
        # The counter leaves out callers who give up early. They count only if no call gets an answer in time.
        expr: >-
          increase(redlock_no_quorum_total[2m]) > 0 or (
          sum without (redlock_outcome, outcome, redlock_class, error_type) (increase(redlock_acquire_duration_seconds_count{redlock_outcome="no_quorum"}[2m])) > 0
          unless
          sum without (redlock_outcome, outcome, redlock_class) (increase(redlock_acquire_duration_seconds_count{redlock_outcome=~"acquired|held"}[2m])) > 0)
        for: 3m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} gets no locks, because too few servers answer"
          action: Look at the servers without a vote. The log says what is wrong with each.
          runbook_url: https://github.com/redlock/redlock/blob/main/docs/operations.md#no-locks-are-granted
      - alert: RedlockNextFailureStopsLocks
        # A node counts after a minute, which is longer than its restart delay. So a rolling restart pages nobody.
        expr: >-
          count without (redlock_node) (max_over_time(redlock_node_votes[1m]) == 0 and redlock_node_votes offset 1m == 0)
          >= floor((count without (redlock_node) (redlock_node_votes) - 1) / 2)
        labels: {severity: page}
        annotations:
          summary: "{{ $value }} servers have no vote for {{ $labels.instance }}: if one more fails, nobody gets a lock"
          action: Repair these servers now, and restart no other.
          runbook_url: https://github.com/redlock/redlock/blob/main/docs/operations.md#a-node-has-no-vote
      - alert: RedlockServerWithoutVote
        # A server at its memory limit refuses locks on and off.
        expr: redlock_node_votes == 0 or (redlock_node_votes and changes(redlock_node_votes[15m]) > 5)
        for: 2m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.redlock_node }} has no vote for {{ $labels.instance }}, or keeps losing it"
          action: The log line "vote_lost" or "node_lost" says why.
          runbook_url: https://github.com/redlock/redlock/blob/main/docs/operations.md#a-node-has-no-vote
      - alert: RedlockClockStepped
        expr: increase(redlock_clock_steps_total[15m]) > 0
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} saw a clock step"
          action: Repair the time synchronisation of the machine that the log line "clock_stepped" names.
          runbook_url: https://github.com/redlock/redlock/blob/main/docs/operations.md#a-clock-is-wrong
      - alert: RedlockClockRate
        expr: abs(redlock_node_clock_rate_ratio) > 0.0025
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "The clock of {{ $labels.redlock_node }} runs at a wrong rate, compared with {{ $labels.instance }}"
          action: Repair the time synchronisation of the one that differs from the others.
          runbook_url: https://github.com/redlock/redlock/blob/main/docs/operations.md#a-clock-is-wrong
      - alert: RedlockReleasesRefused
        expr: redlock_node_undo_pending > 0 and redlock_node_up == 1
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.redlock_node }} answers, but refuses releases from {{ $labels.instance }}"
          action: The log line "undo_pending" has the server's error.
          runbook_url: https://github.com/redlock/redlock/blob/main/docs/operations.md#releases-are-refused
      - alert: RedlockReleasesForgotten
        expr: increase(redlock_node_undo_dropped_total[15m]) > 0
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} could not give back all locks on {{ $labels.redlock_node }}"
          action: They run out with their TTL. Find out why the server refuses releases.
          runbook_url: https://github.com/redlock/redlock/blob/main/docs/operations.md#releases-are-refused
      - alert: RedlockLocksDegraded
        # Under contention, a new lock often lacks a server for a moment. So recent locks do not count.
        expr: >-
          redlock_degraded > 0 unless redlock_degraded <= sum without (redlock_outcome, outcome, redlock_class)
          (increase(redlock_acquire_duration_seconds_count{redlock_outcome="acquired"}[2m]))
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $value }} locks of {{ $labels.instance }} are missing on a server"
          action: These locks tolerate fewer lost keys, or none. Repair the server without a vote.
          runbook_url: https://github.com/redlock/redlock/blob/main/docs/operations.md#a-node-has-no-vote
      - alert: RedlockLockHeldLong
        expr: redlock_hold_oldest_seconds > 900
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} has held a lock for {{ $value | humanizeDuration }}, so its work may hang"
          action: '"redlock list" names the resource. Restart the process or release the lock, and limit such work with WithMaxHold.'
          runbook_url: https://github.com/redlock/redlock/blob/main/docs/operations.md#stuck-locks
      - alert: RedlockEventsDropped
        expr: increase(redlock_events_dropped_total[15m]) > 0
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} drops events, so durations and spans are incomplete"
          action: Make your Observer, log handler or span processor faster.
          runbook_url: https://github.com/redlock/redlock/blob/main/docs/operations.md#a-client-is-overloaded
      - alert: RedlockRenewalsLate
        expr: redlock_renewal_lateness_max_seconds > 3 and delta(redlock_renewal_lateness_max_seconds[15m]) > 0
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} renewed a lock {{ $value | humanizeDuration }} late"
          action: Give the process more CPU.
          runbook_url: https://github.com/redlock/redlock/blob/main/docs/operations.md#a-client-is-overloaded
