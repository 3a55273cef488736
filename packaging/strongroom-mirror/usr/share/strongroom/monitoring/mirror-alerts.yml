# Alert rules for Prometheus. Scrape the `monitor` address of every mirror, in the job `strongroom-mirror`.
# See docs/operate/mirror.md.
groups:
  - name: strongroom-mirror
    rules:
      - alert: StrongroomMirrorHalted
        expr: max by (instance) (strongroom_mirror_halted) > 0
        labels: {severity: page}
        annotations:
          summary: 'The mirror {{ $labels.instance }} has seen two histories of the log, or an invalid entry.'
          action: Unless a quorum has rolled the log back, treat the custody server as compromised. `strongroom-mirror check` says why.
      - alert: StrongroomMirrorStale
        expr: max by (instance) (strongroom_mirror_stale) > 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: 'The mirror {{ $labels.instance }} can''t prove that it is up to date, so it refuses requests.'
          action: Run `strongroom-mirror check`, then look at the signers and at the mirror's clock.
      - alert: StrongroomMirrorDown
        expr: max by (instance) (up{job="strongroom-mirror"}) == 0
        for: 2m
        labels: {severity: page}
        annotations:
          summary: 'The mirror {{ $labels.instance }} is down, or still verifies the log.'
          action: Run `journalctl -u strongroom-mirror -p warning -n 50`.
      - alert: StrongroomMirrorRenewalDue
        expr: max by (instance, kind, id) (strongroom_expiry_due{job="strongroom-mirror"}) > 0
        labels: {severity: ticket}
        annotations:
          summary: 'On the mirror {{ $labels.instance }}, the {{ $labels.kind }} {{ $labels.id }} expires soon, or has expired.'
          action: Run `strongroom-mirror check`, which shows how to renew it.
