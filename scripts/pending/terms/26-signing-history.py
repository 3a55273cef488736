"""vocabulary: rename the signer's consumptions to signing history

The journal record `consumed` becomes `maybe-signed`, and the error code
`signer-attempt-consumed` becomes `signer-attempt-conflict`.
"""
OURS = r'^(signer|tests|docs|domain)/'
TEXT = 'comment string prose'
def ours(pattern, repl, where=None): sub(pattern, repl, only=OURS, where=where)
term('signer attempt consumed', 'signer attempt conflict')
move('signer/src/consumption', 'signer/src/signing_history')
ours(r'\bConsumptions\b', 'SigningHistory')
ours('PendingConsumption', 'PendingSigning')
ours(r'(?<=src/)consumption\b|(?<=,)consumption(?=\})|(?<=`)consumption(?=`)', 'signing_history')
ours(r'\bconsumptions?\b', 'signing_history', 'code')
ours('transfer_consumptions', 'transfer_history')
ours('repeated_consumption', 'repeated_attempt')
ours('refused_as_consumed', 'refused_as_conflict')
ours(r'Consumed attempts', 'Recorded attempts')
ours(r'\. Consumed$', '. Recorded')
ours(r'\bConsumed\b', 'MaybeSigned')
ours(r'(["`])consumed\1', r'\1maybe-signed\1')
sub(r'\bconsumed\(_\)', 'maybe-signed(_)', only='spellings.txt')
ours(r'\bconsumed\b', 'maybe_signed', 'code')
ours(r'\{consumed\b', '{maybe_signed')
# `BufRead::consume` stays.
ours(r'(?<!stream\.)(?<!reader\.)\bconsume(?=\((?!&mut self, \w+: usize))', 'record_signing', 'code')
ours(r'(?<=_)consume(d|s|)(?=[_(])', lambda m: 'record' + {'d': 'ed'}.get(m[1], m[1]), 'code')
ours(r'\bis_consumed\b', 'is_recorded')

ours(r'\| consumed \| an attempt that a signer may have signed, as it noted on disk', "| signing history | a signer's record on disk of the attempts that it may have signed")
ours('The consumptions of a finished transfer are', 'The signing history of a finished transfer is')
ours(r'\bconsumptions\b', 'signing history')
ours(r'"(a|its) consumption"', r'"\1 recorded attempt"')
ours(r'\b([Aa]) consumption\b', r'\1n attempt')
ours(r'\bthe consumption\b', 'the attempt')
ours('Marks an attempt as consumed', 'Records an attempt')
ours(r'\bas consumed\b', 'in the signing history')
ours('Signers keep what they consumed', 'Signers keep their signing history')
ours('the attempts that it consumed', 'its signing history')
ours('those that this signer has consumed', "those in this signer's signing history")
ours(r'(attempt(?: of the transfer)?) was consumed', r'\1 is in the signing history')
ours(r'\bconsum(ed|es|e|ing)\b', lambda m: 'record' + {'es': 's', 'e': ''}.get(m[1], m[1]), TEXT)
