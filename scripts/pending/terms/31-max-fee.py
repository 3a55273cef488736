"""vocabulary: rename fee cap to max fee

The field `fee_cap` and the policy's `cap` become `max_fee`. The policy rule,
error code and CLI flag `fee-cap` become `max-fee`, the proposal
`raise-fee-cap` becomes `raise-max-fee`, and the event `transfer.fee-cap-raised`
becomes `transfer.max-fee-raised`. Verdicts are sorted by rule ID, so the
built-in rule moves within them and within "Rules passed"."""
assert any('pub max_fee_per_gas' in t for t in files.values()), 'run script 30 first'
RS = r'\.(rs|patch)$'
# Functions that have both a `cap` and a `fee_cap`.
sub(r'(?<![.\w])cap\b', 'max_cost', only=r'^commands/src/.*/choice\.rs', where='code')
sub(r'(let |&)cap\b', r'\1max_fee_arg', only=r'e2e/lightning\.rs', where='code')
sub(r'\|cap\| cap ==', '|limit| limit ==', only='^cli/')
for old, new in dict(max_cap='highest', min_cap='lowest', preferred_cap='preferred', affordable_cap='affordable',
                     left_for_cap='left_for_max_fee', cancellation_cap='max_cancellation_fee').items():
    sub(rf'\b{old}\b', new if '_' in new else new + '_max_fee', only=RS)
sub(r'\b(Fee)?OverCap\b', 'AboveMaxFee', only=RS)
# geth's error message, Linux capabilities, and the verb.
KEEP = r'fee cap less than|cap[-_](add|drop)|CAP_[A-Z]+_ADMIN|caps_costs'
sub(r'^cap = ("[\d.]+")(    )?', r'max-fee = \1', only=r'\.(md|toml)$')
sub(r'(?<=, )cap(?= = ")|(?<=`)cap(?=`)', 'max-fee', only=r'\.(md|toml)$')
sub(r': cap must be', ': max_fee must be', only='^domain/')
sub(r'above the cap …', 'above the max fee …', only=r'\.md$')
sub(r'RAISE A FEE CAP', 'RAISE THE MAX FEE')
term('fee caps', 'max fees')
term('fee cap', 'max fee', keep=KEEP)
BARE = r'\.(rs|patch|md)$|domain_schemas|^domain/tests/golden/'
sub(r'\bcap\b', 'max_fee', only=r'spellings\.txt')
term('caps', 'max fees', only=BARE, keep=KEEP)
term('cap', 'max fee', only=BARE, keep=KEEP + r'|\w{3}Cap[A-Z]\w*\d\w{9}')
sub(r'\bmax_fee: max_fee(?=,|\s*\})', 'max_fee', only=RS)
# Verdicts are sorted by the rule's ID.
sub(r'^(Rules passed: )(.*max-fee.*)', lambda m: m[1] + ', '.join(sorted(m[2].split(', '))), only=r'\.(md|txt)$')
sub(r'("c-fee",\s*)"max-fee"((?s:.{1,120}?))("\w+-not-\w+")', r'\1\3\2"max-fee"', only='^domain/src/policy/.*rs$')
