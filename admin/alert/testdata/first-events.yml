# A counter appears only with its first event. That first event must fire the alert.
rule_files: [../../../deploy/prometheus/alerts.yml]
evaluation_interval: 30s
tests:
  - interval: 30s
    input_series:
      - {series: 'quorumta_queue_unsettled_total{job="quorumta", instance="n1"}', values: '_x20 1x40'}
      - {series: 'quorumta_raft_disk_full_total{job="quorumta", instance="n1"}', values: '0x20 1x40'}
      - {series: 'quorumta_raft_has_leader{job="quorumta", instance="n1", shard="2"}', values: '0x60'}
      - {series: 'quorumta_raft_has_leader{job="quorumta", instance="n2", shard="2"}', values: '1x20 0x40'}
      - {series: 'up{job="quorumta", instance="n1"}', values: '1x60'}
      - {series: 'up{job="quorumta", instance="n2"}', values: '1x60'}
      - {series: 'up{job="quorumta", instance="n3"}', values: '1x20 0x40'}
      - {series: 'quorumta_not_ready{job="quorumta", instance="n1", reason="no_quorum"}', values: '0x20 1x40'}
      - {series: 'quorumta_not_ready{job="quorumta", instance="n2", reason="draining"}', values: '1x60'}
    alert_rule_test:
      - {eval_time: 5m, alertname: QuorumtaNodeNotReady, exp_alerts: []}
      - eval_time: 12m
        alertname: QuorumtaNodeNotReady
        exp_alerts:
          - exp_labels: {severity: page, job: quorumta, instance: n1, reason: no_quorum}
            exp_annotations:
              summary: "The node is running but cannot accept mail: no_quorum"
              description: "Its clients are told to try another node. Check that it can reach the other nodes on the cluster port; its /readyz gives the details."
              see: docs/troubleshooting.md#no-quorum
      - {eval_time: 5m, alertname: QuorumtaUnsettled, exp_alerts: []}
      - eval_time: 12m
        alertname: QuorumtaUnsettled
        exp_alerts:
          - exp_labels: {severity: info, job: quorumta, instance: n1}
            exp_annotations:
              summary: "The commit of a message could not be confirmed: it may be delivered twice"
              description: "Find the message ID in the log and check whether the message was delivered twice."
              see: docs/troubleshooting.md#a-commit-could-not-be-confirmed
      - eval_time: 12m
        alertname: QuorumtaDiskFull
        exp_alerts:
          - exp_labels: {severity: page, job: quorumta, instance: n1}
            exp_annotations:
              summary: The disk is full
              description: Free up space on the data disk or enlarge it. Clients may get temporary failures until then.
              see: docs/troubleshooting.md#a-disk-is-full
      - {eval_time: 5m, alertname: QuorumtaShardWithoutLeader, exp_alerts: []}
      - eval_time: 12m
        alertname: QuorumtaShardWithoutLeader
        exp_alerts:
          - exp_labels: {severity: page, job: quorumta, shard: "2"}
            exp_annotations:
              summary: "Shard 2 has no leader: its mail is delayed"
              description: "Restore quorum: start the nodes that are down, or repair the network between them. No accepted mail is lost. If no shard has a leader, quorumta cluster survive --for 3d keeps mail flowing from a remaining node."
              see: docs/troubleshooting.md#no-quorum
      - eval_time: 15m
        alertname: QuorumtaNodeDown
        exp_alerts:
          - exp_labels: {severity: ticket, job: quorumta, instance: n3}
            exp_annotations:
              summary: n3 is down
              description: The other nodes have taken over its work. Restart the node.
              see: docs/troubleshooting.md#a-node-is-down
  # A member's scrape target has disappeared, and a full disk has been repaired.
  - interval: 30s
    input_series:
      - {series: 'up{job="quorumta", instance="n1"}', values: '1x20'}
      - {series: 'quorumta_problem_seconds{job="quorumta", instance="n1", alert="QuorumtaNodeDown", severity="warning", subject="n3"}', values: '5+30x20'}
      - {series: 'quorumta_raft_disk_full_total{job="quorumta", instance="n1"}', values: '0 1x20'}
      - {series: 'quorumta_problem_seconds{job="quorumta", instance="n1", alert="QuorumtaDiskFull", severity="notice"}', values: '5+30x20'}
    alert_rule_test:
      - {eval_time: 5m, alertname: QuorumtaDiskFull, exp_alerts: []}
      - eval_time: 5m
        alertname: QuorumtaMemberMissing
        exp_alerts:
          - exp_labels: {severity: ticket, job: quorumta, subject: n3}
            exp_annotations:
              summary: The other nodes cannot reach the member n3
              description: Start the node or its pod, or repair the network between the nodes.
              see: docs/troubleshooting.md#a-node-is-down
