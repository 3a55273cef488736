"""vocabulary: rename reorganization to reorg, and its effect to revert

The commands become `revert-deposit` and `revert-transfer`, the events
`deposit.reverted` and `transfer.reverted`, and a deposit's state `reverted`."""
# One spelling, whether or not the American one is in place yet.
for p in list(files):
    files[p] = re.sub('(?<=[Rr]eorgani)s', 'z', files[p]) if 'eorganis' in files[p] else files[p]
    if 'reorganis' in p: move(p, p.replace('reorganis', 'reorganiz'))
# A chain has a reorg. A deposit or transfer is reverted.
move('domain/src/decision/reorganized.rs', 'domain/src/decision/reorg.rs')
sub(r'(?<=mod )reorganized|\breorganized(?=::|\.rs)', 'reorg')
sub(r'\bwas_reorganized\b', 'had_reorg')
sub(r'\bnote_reorganized\b', 'note_reorg')
sub(r'reorganized(?=_wallets|_away)', 'reorged')
sub(r'\breorganize(?=_away|\(&self, depth)|(?<=\.)reorganize(?=\([^)])', 'reorg')
term('reorganizations', 'reorgs')
term('reorganization', 'reorg')
term('reorganized', 'reverted')
term('reorganizing', 'reverting')
term('reorganize', 'revert')
