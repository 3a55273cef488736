# promtool test rules tests/observer-alerts.test.yml
rule_files: [../packaging/strongroom-observer/usr/share/strongroom/monitoring/observer-alerts.yml]
evaluation_interval: 1m
tests:
  - name: of four observers, one restarts, one has a finding, one has lost the server and one is down
    interval: 1m
    input_series:
      - {series: 'up{job="strongroom-observer", instance="a"}', values: '1 1 1 0 1 1'}
      - {series: 'strongroom_observer_staleness_seconds{instance="a"}', values: '5 15 5 _ 5 70'}
      - {series: 'strongroom_observer_alerts_open{instance="b"}', values: '0x4 1'}
      - {series: 'strongroom_observer_staleness_seconds{instance="c"}', values: '10+60x5'}
      - {series: 'up{job="strongroom-observer", instance="d"}', values: '1 0x4'}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="StrongroomObserverAlert", instance="b"}', value: 1}
          - {labels: '{alertname="StrongroomObserverStale", instance="c"}', value: 1}
          - {labels: '{alertname="StrongroomObserverDown", instance="d"}', value: 1}
