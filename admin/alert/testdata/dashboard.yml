# Input for promtool test rules. <Title> stands for the query of a panel. The quorum is lost after a minute.
tests:
  - interval: 1m
    input_series:
      - {series: 'quorumta_raft_has_leader{shard="0"}', values: 1 0}
      - {series: 'quorumta_raft_has_leader{shard="1"}', values: 1 0}
      - {series: 'quorumta_raft_leading{shard="1", instance="n1"}', values: 1 0}
      - {series: 'quorumta_raft_leading{shard="1", instance="n2"}', values: 0 stale}
      - {series: 'quorumta_queue_messages{state="due"}', values: 36 0}
      - {series: 'quorumta_queue_oldest_due_age_seconds', values: 90 0}
      - {series: 'quorumta_queue_oldest_message_age_seconds', values: 90 0}
      - {series: 'ALERTS{alertname="QuorumtaSiteFails", alertstate="firing", severity="info"}', values: 1 1}
      - {series: 'ALERTS{alertname="QuorumtaMajorityDown", alertstate="firing", severity="page"}', values: _ 1}
      - {series: 'quorumta_delivery_site_failing_seconds{site="hop"}', values: 70 stale}
      - {series: 'quorumta_delivery_recipients_total{outcome="returned"}', values: 0+60x10}
      - {series: 'quorumta_problem_seconds{alert="QuorumtaNoLeader", severity="critical", subject="1", instance="n1"}', values: _ 40}
      - {series: 'quorumta_problem_seconds{alert="QuorumtaSiteFails", severity="notice", subject="a.example"}', values: 10 70}
    promql_expr_test:
      - {expr: <Failing destinations>, eval_time: 0m, exp_samples: [{labels: '{site="hop"}', value: 70}]}
      - {expr: <Failing destinations>, eval_time: 1m, exp_samples: []}
      - {expr: <Delivery results>, eval_time: 10m, exp_samples: [{labels: '{outcome="requeued"}', value: 1}]}
      - {expr: <Problems>, eval_time: 1m, exp_samples: [{labels: '{alert="QuorumtaNoLeader", severity="critical", subject="1"}', value: 40}]}
      - {expr: <Queued messages>, eval_time: 0m, exp_samples: [{labels: '{state="due"}', value: 36}]}
      - {expr: <Queued messages>, eval_time: 1m, exp_samples: []}
      - {expr: <Oldest due message>, eval_time: 0m, exp_samples: [{value: 90}]}
      - {expr: <Oldest due message>, eval_time: 1m, exp_samples: []}
      - {expr: <Oldest queued message>, eval_time: 1m, exp_samples: []}
      - {expr: <Shards without a leader>, eval_time: 0m, exp_samples: [{value: 0}]}
      - {expr: <Shards without a leader>, eval_time: 1m, exp_samples: [{value: 1}]}
      - {expr: <Firing alerts>, eval_time: 0m, exp_samples: [{value: 0}]}
      - {expr: <Firing alerts>, eval_time: 1m, exp_samples: [{value: 1}]}
