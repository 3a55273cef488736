# Alert rules for Prometheus. Scrape the `monitor` address of every observer, in the job `strongroom-observer`,
# and that of a compliance server in the job `strongroom-compliance`. See docs/operate/observers.md.
groups:
  - name: strongroom-observer
    rules:
      - alert: StrongroomObserverAlert
        expr: max by (instance) (strongroom_observer_alerts_open) > 0
        labels: {severity: page}
        annotations:
          summary: 'The observer {{ $labels.instance }} has an open alert.'
          action: Search its process log for ALERT, which says what to do.
      - alert: StrongroomObserverStale
        expr: max by (instance) (strongroom_observer_staleness_seconds) > 60
        for: 1m
        labels: {severity: page}
        annotations:
          summary: 'The observer {{ $labels.instance }} can''t read the custody server''s log.'
          action: Check that the custody server runs, and that the observer's service account hasn't expired.
      - alert: StrongroomObserverDown
        expr: max by (instance) (up{job=~"strongroom-(observer|compliance)"}) == 0
        for: 2m
        labels: {severity: page}
        annotations:
          summary: 'The observer {{ $labels.instance }} is down.'
          action: Read its process log. It exits if the custody server's log is wrong.
