"""vocabulary: rename Governance to GovernanceQuorums

This frees the name for what is now called the charter. The stored field
`governance` and the table `[governance]` become `quorums`, and the change
`change-governance` becomes `change-quorums`.
"""
RS = r'\.rs$'
move('domain/src/charter/governance.rs', 'domain/src/charter/quorums.rs')
sub(r'\bGovernance\b', 'GovernanceQuorums', only=RS, where='code')
term('change governance', 'change quorums')
sub(r'\bcheck_governance\b', 'check_quorums', only='^domain/src')
sub(r'\.governance\b', '.quorums', only=RS)
# The resolved quorums that a kind of proposal may override.
KINDS = '^domain/src/proposal/kinds/'
for p in [p for p in files if re.match(KINDS, p) and re.search(r'governance: Quorums', files[p])]:
    sub(r'\bgovernance\b', 'default_quorums', only=re.escape(p), where='code')
sub('`governance` are', '`default_quorums` are', only=KINDS)
# The domain's test module `governance` keeps its name.
sub(r'\b(?:use crate|mod )[^;{]*(?:\{[^;]*)?;|\bgovernance\b(?!::)', lambda m: 'quorums' if m[0] == 'governance' else m[0], only=r'^domain/tests/.*\.rs$', where='code')
sub(r'\bgovernance\b', 'quorums', only=RS, skip='^domain/tests/', where='code')
sub(r'\bGOVERNANCE\b', 'QUORUMS', only=RS)
sub(r'(?<=\[)governance(?=\][^(])|(?<=")governance(?=":)|(?<=\{)governance(?=\})|(?<=\\n)governance(?=")|(?<=Self::)governance\b|(?<=`)governance(?=\.(compliance|rs)`)', 'quorums')
sub(r'(?<=, )governance(?=, policy)', 'quorums', only='spellings.txt')
sub('this governance is', 'these quorums are', only='^domain/')
sub(r'(?:(?<=\w, )|(?<=s and )|(?<=s or ))governance(?=[,.]| or | and | would| change by)', 'quorums', only='^domain/src/|^docs/status', where='comment prose')
sub(r"charter's(\s+(?:// )?)governance\b", r'governance\1quorums')
sub('those of the governance quorums', 'the governance quorums', only=KINDS)
# A method has the field's name now, so the link would be ambiguous.
sub(r'of \[`Self::quorums`\]', 'of the [`GovernanceQuorums`](super::GovernanceQuorums)', only='^domain/src/charter/rights')
