# promtool test rules. Each alert fires in the one case that it is for, and no other fires with it unless the case says so.
rule_files: [../../../docs/alerts.yaml]
evaluation_interval: 30s

tests:
  - name: nothing is wrong
    interval: 30s
    input_series:
      - {series: 'redlock_lost_total{instance="a"}', values: '7x40'}
      - {series: 'redlock_no_quorum_total{instance="a"}', values: '3x40'}
      - {series: 'redlock_node_votes{instance="a",redlock_node="1"}', values: '1x40'}
      - {series: 'redlock_node_votes{instance="a",redlock_node="2"}', values: '1x40'}
      - {series: 'redlock_node_votes{instance="a",redlock_node="3"}', values: '1x40'}
      - {series: 'redlock_quorum{instance="a"}', values: '3x40'}
      - {series: 'redlock_node_up{instance="a",redlock_node="1"}', values: '1x40'}
      - {series: 'redlock_node_dials_failing{instance="a",redlock_node="1"}', values: '0x40'}
      - {series: 'redlock_node_undo_pending{instance="a",redlock_node="1"}', values: '0 3 0x38'}
      - {series: 'redlock_node_undo_dropped_total{instance="a",redlock_node="1"}', values: '2x40'}
      - {series: 'redlock_node_clock_rate_ratio{instance="a",redlock_node="1"}', values: '-0.0001x40'}
      - {series: 'redlock_clock_steps_total{instance="a"}', values: '1x40'}
      - {series: 'redlock_degraded{instance="a"}', values: '0x40'}
      - {series: 'redlock_events_dropped_total{instance="a"}', values: '9x40'}
      - {series: 'redlock_renewal_lateness_max_seconds{instance="a"}', values: '5x40'}
    promql_expr_test:
      - {expr: 'max_over_time(ALERTS{alertstate="firing"}[20m])', eval_time: 20m, exp_samples: []}

  - name: a lock is lost
    interval: 30s
    input_series: [{series: 'redlock_lost_total{instance="a"}', values: '0x10 1x30'}]
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 7m, exp_samples: [{labels: '{alertname="RedlockLockLost"}', value: 1}]}

  - name: rounds fail for minutes
    interval: 30s
    input_series: [{series: 'redlock_no_quorum_total{instance="a"}', values: '0+5x40'}]
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 5m, exp_samples: [{labels: '{alertname="RedlockNoQuorum"}', value: 1}]}

  - name: one round fails
    interval: 30s
    input_series: [{series: 'redlock_no_quorum_total{instance="a"}', values: '0x10 5x30'}]
    promql_expr_test:
      - {expr: 'max_over_time(ALERTS{alertstate="firing"}[20m])', eval_time: 20m, exp_samples: []}

  - name: one of five servers has no vote
    interval: 30s
    input_series:
      - {series: 'redlock_quorum{instance="a"}', values: '3x40'}
      - {series: 'redlock_node_votes{instance="a",redlock_node="1"}', values: '0x40'}
      - {series: 'redlock_node_votes{instance="a",redlock_node="2"}', values: '1x40'}
      - {series: 'redlock_node_votes{instance="a",redlock_node="3"}', values: '1x40'}
      - {series: 'redlock_node_votes{instance="a",redlock_node="4"}', values: '1x40'}
      - {series: 'redlock_node_votes{instance="a",redlock_node="5"}', values: '1x40'}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 5m, exp_samples: [{labels: '{alertname="RedlockServerWithoutVote"}', value: 1}]}

  - name: two of five servers have no vote
    interval: 30s
    input_series:
      - {series: 'redlock_quorum{instance="a"}', values: '3x40'}
      - {series: 'redlock_node_votes{instance="a",redlock_node="1"}', values: '0x40'}
      - {series: 'redlock_node_votes{instance="a",redlock_node="2"}', values: '0x40'}
      - {series: 'redlock_node_votes{instance="a",redlock_node="3"}', values: '1x40'}
      - {series: 'redlock_node_votes{instance="a",redlock_node="4"}', values: '1x40'}
      - {series: 'redlock_node_votes{instance="a",redlock_node="5"}', values: '1x40'}
    promql_expr_test:
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 5m
        exp_samples: [{labels: '{alertname="RedlockNextFailureStopsLocks"}', value: 1}, {labels: '{alertname="RedlockServerWithoutVote"}', value: 2}]

  - name: three servers are restarted in turn
    interval: 30s
    input_series:
      - {series: 'redlock_quorum{instance="a"}', values: '2x40'}
      - {series: 'redlock_node_votes{instance="a",redlock_node="1"}', values: '0 0 1 1 1 1 1x34'}
      - {series: 'redlock_node_votes{instance="a",redlock_node="2"}', values: '1 1 0 0 1 1 1x34'}
      - {series: 'redlock_node_votes{instance="a",redlock_node="3"}', values: '1 1 1 1 0 0 1x34'}
    promql_expr_test:
      - {expr: 'max_over_time(ALERTS{alertstate="firing"}[20m])', eval_time: 20m, exp_samples: []}

  - name: under contention some new lock always lacks a server, while a quiet process has old ones that do
    interval: 30s
    input_series:
      - {series: 'redlock_degraded{instance="a"}', values: '9x40'}
      - {series: 'redlock_degraded{instance="b"}', values: '9x40'}
      - {series: 'redlock_acquire_duration_seconds_count{instance="a",redlock_outcome="acquired"}', values: '0+100x40'}
      - {series: 'redlock_acquire_duration_seconds_count{instance="b",redlock_outcome="acquired"}', values: '0+1x40'}
    promql_expr_test:
      - {expr: 'count by (instance) (ALERTS{alertstate="firing"})', eval_time: 10m, exp_samples: [{labels: '{instance="b"}', value: 1}]}

  - name: a server at its memory limit refuses locks on and off
    interval: 30s
    input_series:
      - {series: 'redlock_node_votes{instance="a",redlock_node="1"}', values: '0 0 1 0 1 1 0 1 0 0 1 0 1 0 0 1 0 1'}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 8m, exp_samples: [{labels: '{alertname="RedlockServerWithoutVote"}', value: 1}]}

  - name: the servers are slower than all deadlines of one process, and some of another
    interval: 30s
    input_series:
      - {series: 'redlock_acquire_duration_seconds_count{instance="a",redlock_outcome="no_quorum",error_type="no_quorum"}', values: '0+9x40'}
      - {series: 'redlock_acquire_duration_seconds_count{instance="a",redlock_outcome="acquired"}', values: '7x40'}
      - {series: 'redlock_acquire_duration_seconds_count{instance="b",redlock_outcome="no_quorum",error_type="no_quorum"}', values: '0+9x40'}
      - {series: 'redlock_acquire_duration_seconds_count{instance="b",redlock_outcome="acquired"}', values: '0+9x40'}
    promql_expr_test:
      - {expr: 'count by (alertname, instance) (ALERTS{alertstate="firing"})', eval_time: 5m, exp_samples: [{labels: '{alertname="RedlockNoQuorum",instance="a"}', value: 1}]}

  - name: the only server has no vote
    interval: 30s
    input_series:
      - {series: 'redlock_quorum{instance="a"}', values: '1x50'}
      - {series: 'redlock_node_votes{instance="a",redlock_node="1"}', values: '1x10 0x40'}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 6m30s, exp_samples: [{labels: '{alertname="RedlockNoQuorum"}', value: 1}]}

  - name: new connections to one server fail, and to another only for a moment
    interval: 30s
    input_series:
      - {series: 'redlock_node_votes{instance="a",redlock_node="1"}', values: '1x40'}
      - {series: 'redlock_node_votes{instance="a",redlock_node="2"}', values: '1x40'}
      - {series: 'redlock_node_dials_failing{instance="a",redlock_node="1"}', values: '0 1x39'}
      - {series: 'redlock_node_dials_failing{instance="a",redlock_node="2"}', values: '0 1 1 1 0x36'}
    promql_expr_test:
      - expr: 'count by (alertname, redlock_node) (max_over_time(ALERTS{alertstate="firing"}[5m]))'
        eval_time: 5m
        exp_samples: [{labels: '{alertname="RedlockServerWithoutVote",redlock_node="1"}', value: 1}]

  - name: a clock steps
    interval: 30s
    input_series: [{series: 'redlock_clock_steps_total{instance="a"}', values: '0x10 1x30'}]
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 7m, exp_samples: [{labels: '{alertname="RedlockClockStepped"}', value: 1}]}

  - name: a clock is too slow
    interval: 30s
    input_series: [{series: 'redlock_node_clock_rate_ratio{instance="a",redlock_node="1"}', values: '-0.004x40'}]
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 7m, exp_samples: [{labels: '{alertname="RedlockClockRate"}', value: 1}]}

  - name: a server refuses releases, and one that is down has not heard of them
    interval: 30s
    input_series:
      - {series: 'redlock_node_undo_pending{instance="a",redlock_node="1"}', values: '2x40'}
      - {series: 'redlock_node_undo_pending{instance="a",redlock_node="2"}', values: '2x40'}
      - {series: 'redlock_node_up{instance="a",redlock_node="1"}', values: '1x40'}
      - {series: 'redlock_node_up{instance="a",redlock_node="2"}', values: '0x40'}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 7m, exp_samples: [{labels: '{alertname="RedlockReleasesRefused"}', value: 1}]}

  - name: releases are forgotten
    interval: 30s
    input_series: [{series: 'redlock_node_undo_dropped_total{instance="a",redlock_node="1"}', values: '0x10 4x30'}]
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 7m, exp_samples: [{labels: '{alertname="RedlockReleasesForgotten"}', value: 1}]}

  - name: a server lacks locks
    interval: 30s
    input_series: [{series: 'redlock_degraded{instance="a"}', values: '2x40'}]
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 7m, exp_samples: [{labels: '{alertname="RedlockLocksDegraded"}', value: 1}]}

  - name: work hangs
    interval: 30s
    input_series:
      - {series: 'redlock_hold_oldest_seconds{instance="a"}', values: '0+30x40'}
      - {series: 'redlock_hold_oldest_seconds{instance="b"}', values: '600x40'}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 14m, exp_samples: []}
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 16m, exp_samples: [{labels: '{alertname="RedlockLockHeldLong"}', value: 1}]}

  - name: events are dropped
    interval: 30s
    input_series: [{series: 'redlock_events_dropped_total{instance="a"}', values: '0x10 100x30'}]
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 7m, exp_samples: [{labels: '{alertname="RedlockEventsDropped"}', value: 1}]}

  - name: a renewal is late
    interval: 30s
    input_series: [{series: 'redlock_renewal_lateness_max_seconds{instance="a"}', values: '0.1x10 4x30'}]
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 7m, exp_samples: [{labels: '{alertname="RedlockRenewalsLate"}', value: 1}]}
