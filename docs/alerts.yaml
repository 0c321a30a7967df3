# Prometheus alerts. docs/telemetry.md says how to get the metrics, and docs/operations.md#alerts what to do.
# They need a scrape interval of 30 s or less. Three numbers follow the library's defaults: 1m exceeds the restart delay, 3 s is a
# tenth of the TTL, and 0.0025 a quarter of the drift factor. 900 s stands for the longest work that you expect under a lock.
groups:
  - name: redlock
    rules:
      # The alerts read these two series, so keep them first and in the same group.
      - record: redlock:lasting_spare_votes
        # The votes beyond the quorum. The series exists only while nodes that have had no vote for a minute leave none to spare.
        # So a server that is back within 10 s pages nobody, as its restart delay takes 45 s. A longer reboot or a replacement
        # can page: docs/operations.md says what to silence.
        expr: >-
          sum without (redlock_node) (redlock_node_votes) - redlock_quorum
          and
          count without (redlock_node) (max_over_time(redlock_node_votes[1m]) == 0 and last_over_time(redlock_node_votes[1m] offset 1m) == 0)
          >= count without (redlock_node) (redlock_node_votes) - redlock_quorum
      - record: redlock:calls_failing
        # Calls have lacked a quorum at seven checks in a row, which span three minutes, and no outage of the nodes explains it.
        # The counter leaves out callers who give up early. They count only if no call gets an answer in time.
        expr: >-
          count_over_time((
          increase(redlock_no_quorum_total[2m]) > 0 or (
          sum without (redlock_outcome, redlock_class, error_type) (increase(redlock_acquire_duration_seconds_count{redlock_outcome="no_quorum"}[2m])) > 0
          unless
          sum without (redlock_outcome, redlock_class) (increase(redlock_acquire_duration_seconds_count{redlock_outcome=~"acquired|held"}[2m])) > 0)
          )[3m30s:30s]) >= 7
          unless min_over_time(redlock:lasting_spare_votes[3m]) < 0

      - alert: RedlockLockLost
        expr: increase(redlock_lost_total[5m]) > 0
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} lost a lock, and its work was cut short"
          action: Its log has a line "lost" with each server's reason. Check what was done before you repeat the work.
          runbook_url: https://github.com/redlock/redlock/blob/main/docs/operations.md#a-lock-was-lost
      - alert: RedlockNoQuorum
        expr: redlock:lasting_spare_votes < 0 or redlock:calls_failing
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} gets no locks, because too few servers answer"
          action: Look at the servers without a vote. The log says what is wrong with each.
          runbook_url: https://github.com/redlock/redlock/blob/main/docs/operations.md#no-locks-are-granted
      - alert: RedlockNextFailureStopsLocks
        expr: redlock:lasting_spare_votes == 0 unless redlock:calls_failing
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} has no vote to spare: if one more server fails, nobody gets a lock"
          action: Repair the servers without a vote now, and restart no other.
          runbook_url: https://github.com/redlock/redlock/blob/main/docs/operations.md#a-node-has-no-vote
      - alert: RedlockServerWithoutVote
        # A server at its memory limit refuses locks on and off. One that takes no new connections has no vote for any new process.
        expr: redlock_node_votes == 0 or (redlock_node_votes and changes(redlock_node_votes[15m]) > 5) or redlock_node_dials_failing == 1
        for: 2m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.redlock_node }} has no vote for {{ $labels.instance }}, keeps losing it, or will lose it because new connections fail"
          action: The log line "vote_lost", "node_lost" or "new connections fail" says why.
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
          redlock_degraded > 0 unless redlock_degraded <= sum without (redlock_outcome, redlock_class)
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
