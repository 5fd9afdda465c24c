# Alert rules for Prometheus: add this file to rule_files.
# Scrape all nodes of one cluster in one job whose name begins with "garrison" (docs/api.md).
groups:
  - name: garrison
    rules:
      - alert: GarrisonNodeDown
        expr: up{job=~"garrison.*"} == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          description: Run garrison cluster status on another node.

      - alert: GarrisonAllNodesDown
        expr: max by (job) (up{job=~"garrison.*"}) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "No node of {{ $labels.job }} answers"
          description: Check the nodes, and the user and certificate of this job.

      - alert: GarrisonNoMaster
        expr: max by (job) (garrison_master) == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "No node of {{ $labels.job }} reports that it is the master"
          description: Start a majority of the members, and a candidate.

      - alert: GarrisonNoNodeTakesAgents
        expr: max by (job) (garrison_accepting_agents) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "No node of {{ $labels.job }} takes agents"
          description: garrison cluster status gives the reason for each node.

      - alert: GarrisonEngineWithoutMajority
        expr: garrison_engine_takes_writes == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot write to the cluster engine"
          description: Start the members that are down, and check the network between them.

      - alert: GarrisonDataNeedsRecovery
        expr: garrison_alarms > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has data that the engine lost"
          description: Run garrison cluster recover --dry-run.

      - alert: GarrisonNodeHasProblems
        expr: garrison_problems > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} reports problems"
          description: garrison cluster status names each with its remedy.

      - alert: GarrisonMasterChangesOften
        expr: max by (job) (increase(garrison_lease_changes_total[30m])) > 3
        labels: {severity: warning}
        annotations:
          summary: "The master of {{ $labels.job }} changes often"
          description: garrison cluster terms gives the reasons. Check the members' disks and network.

      - alert: GarrisonNodeRestartsOften
        expr: changes(garrison_start_time_seconds[30m]) > 2
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} restarts often"
          description: Read its logs/ossec.log.

      - alert: GarrisonEventsLost
        expr: increase(garrison_lost_total[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} lost events"
          description: A process was killed. Read logs/ossec.log, and check the memory.

      - alert: GarrisonDrops
        expr: increase(garrison_dropped_total[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} reached a limit and dropped data: {{ $labels.kind }}"
          description: garrison cluster status names the remedy.

      - alert: GarrisonSendersOverBudget
        expr: increase(garrison_budget_waits_total[5m]) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} slows down senders"
          description: garrison cluster status names them. They may drop events from their own buffers.

      - alert: GarrisonEventsNotAnalyzed
        expr: increase(garrison_failed_total[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} could not analyze some events"
          description: Its logs/ossec.log names the error and the sender.

      - alert: GarrisonAnalysisCutShort
        expr: increase(garrison_unfinished_total[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} ended the analysis of some events early"
          description: A rule or decoder took too long. Read logs/ossec.log.

      - alert: GarrisonDetectionForgets
        expr: increase(garrison_forgotten_total[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} dropped entries of {{ $labels.memory }}"
          description: Rules may miss events. Read garrison cluster status and logs/ossec.log.

      - alert: GarrisonHostDataDropped
        expr: increase(garrison_host_drops_total[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} dropped data about hosts: {{ $labels.reason }}"
          description: Inventories or alerts about vulnerabilities may be incomplete. Read logs/ossec.log.

      - alert: GarrisonResponsesMissed
        expr: increase(garrison_responses_total{outcome!="sent"}[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "Active responses of {{ $labels.instance }} were not carried out"
          description: Its logs/ossec.log names the agents and the reason.

      - alert: GarrisonAlertsAreLate
        expr: rate(garrison_alert_latency_seconds_sum[5m]) / rate(garrison_alert_latency_seconds_count[5m]) > 10
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Alerts of {{ $labels.instance }} take more than ten seconds"
          description: Check its processors and disk, rebalance, or add a node.

      - alert: GarrisonManyAgentsDisconnected
        expr: sum by (job) (garrison_agents{status="disconnected"}) / sum by (job) (garrison_agents{status=~"active|disconnected"}) > 0.25
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "More than a quarter of the agents of {{ $labels.job }} are disconnected"
          description: Run garrison agents list --status disconnected.

      - alert: GarrisonOutputFails
        expr: garrison_output_up == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Output {{ $labels.output }} of {{ $labels.instance }} fails"
          description: garrison outputs list gives the reason. The alerts wait on the node's disk.

      - alert: GarrisonOutputRefusesAlerts
        expr: increase(garrison_output_dead_letters_total[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "The destination of {{ $labels.output }} refuses alerts"
          description: The alerts are in logs/outputs of the node.

      - alert: GarrisonDiskLow
        expr: min by (job, instance) (garrison_disk_free_bytes / garrison_disk_size_bytes) < 0.10
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "A disk of {{ $labels.instance }} is more than 90 % full"
          description: Make room, or lower the limits in <history>. A full node takes no agents.

      - alert: GarrisonCertificateEnds
        expr: garrison_certificate_end_timestamp_seconds - time() < 30 * 86400
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The certificate {{ $labels.file }} of {{ $labels.instance }} ends within 30 days"
          description: garrison cluster status names the remedy.

      - alert: GarrisonMemoryLow
        expr: garrison_host_memory_bytes{kind="available"} / ignoring (kind) garrison_host_memory_bytes{kind="total"} < 0.05
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The host of {{ $labels.instance }} has less than 5 % of its memory left"
          description: Add memory, or rebalance.

      - alert: GarrisonVersionsDiffer
        expr: count by (job) (count by (job, version) (garrison_build_info)) > 1
        for: 6h
        labels: {severity: warning}
        annotations:
          summary: "The nodes of {{ $labels.job }} run different versions"
          description: Run garrison cluster upgrade --check, and finish the upgrade.
