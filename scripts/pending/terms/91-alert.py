"""vocabulary: rename alarm to alert

Webhook types, metrics, config keys and API fields change with it."""
term('alarms', 'alerts'); term('alarm', 'alert'); term('alarmed', 'alerted')
