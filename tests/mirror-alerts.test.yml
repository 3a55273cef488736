# promtool test rules tests/mirror-alerts.test.yml
rule_files: [../packaging/strongroom-mirror/usr/share/strongroom/monitoring/mirror-alerts.yml]
evaluation_interval: 1m
tests:
  - name: of four mirrors, one restarts, one halts and has an old token, one stays stale and one is down
    interval: 1m
    input_series:
      - {series: 'up{job="strongroom-mirror", instance="a"}', values: '1 1 1 0 1 1'}
      - {series: 'strongroom_mirror_stale{instance="a"}', values: '0 0 0 _ 0 1'}
      - {series: 'strongroom_mirror_halted{instance="b"}', values: '0x4 1'}
      - {series: 'strongroom_mirror_stale{instance="c"}', values: '0x2 1x2'}
      - {series: 'up{job="strongroom-mirror", instance="d"}', values: '1 0x4'}
      - {series: 'strongroom_expiry_due{job="strongroom-mirror", instance="b", kind="api_token", id="0a"}', values: '0x4 1'}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="StrongroomMirrorHalted", instance="b"}', value: 1}
          - {labels: '{alertname="StrongroomMirrorStale", instance="c"}', value: 1}
          - {labels: '{alertname="StrongroomMirrorDown", instance="d"}', value: 1}
          - {labels: '{alertname="StrongroomMirrorRenewalDue", instance="b"}', value: 1}
