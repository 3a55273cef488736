"""vocabulary: rename functions and variants to the field's terms

Only Rust names change, such as ask_* -> decide_*, outbid -> bumped,
spell -> encode, most_* -> max_* and Job::Memory -> Job::Scratch."""
def ids(pairs, only=None):
    for p in pairs.split():
        a, b = p.split('=')
        sub(rf'\b{a}\b', b, only=only, where=None if re.search('_|.[A-Z]', a) else 'code')
ids('OrderError=SignerRequestError', '^signer/')
ids('FreeCoins=FreeUtxos SingleUse=ConflictKey is_outbid=is_underpriced next_of_key=bump_single_key next_of_cosigners=bump_multisig shape_of=script_type wait_until_covered=wait_until_witnessed cover_for=wait_for_witnesses call_off=on_abort')
ids('outbid=bumped spell=encode', r'^chains/src/.*\.rs')
sub(r'::spell\b', '::encode', only=r'\.rs$')
ids('carry_out=execute', '^domain/src|^docs/develop|patch$')
sub(r'\bask_(account|charter|deposit|key|proposal|signer|transfer|wallet)\b', r'decide_\1', only='^domain/src|^docs/develop|patch$')
sub(r'\bask\b', 'decide_on', only='^domain/src/(decision|proposal/kinds)/', where='code')
sub(r'(decision::|mod |use |super::)decide_on(::|(?<=mod decide_on);)', r'\1dispatch\2', only='^domain/src')
sub(r'\bdecide_on::', 'dispatch::', only='^domain/src')
move('domain/src/decision/ask.rs', 'domain/src/decision/dispatch.rs')
sub(r'\bmost_(inputs|bytes|observers)\b', r'max_\1')
sub(r'\bleast_(payment|fee|change|arrival|rate|needed|balance)\b', r'min_\1')
ids('LEAST_FEE=MIN_FEE')
sub(r'\b(type |Self::|J::|Job::)Memory\b', r'\1Scratch')
for ty, file, pairs in [('KeyScheme', 'domain/src/key/protocol.rs', 'Shares=Threshold Whole=SingleKey Cosigners=Multisig'),
        ('FundsModel', 'domain/src/network.rs', 'Outputs=Utxo Nonces=AccountWithNonce Plain=AccountWithMarker Expiring=AccountWithExpiry Pooled=NodeBalance')]:
    ids(pairs, file)
    for a, b in (p.split('=') for p in pairs.split()): sub(rf'\b{ty}::{a}\b', f'{ty}::{b}')
