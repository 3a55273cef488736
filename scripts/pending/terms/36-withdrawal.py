"""vocabulary: rename payout to withdrawal

The field `payouts` of `transfer.batch-formed` becomes `withdrawals`. The tag
from which IDs are derived stays, so IDs don't change."""
# An institution's own references and wallet labels are sample data, from which IDs and hashes follow.
KEEP = (r'strongroom/payout/v1|[Pp]ayout-[\d{\']|=payout"|"payout"'
        r'|("|known as |label: +|wallet )Payouts|Daily payouts')
term('payouts', 'withdrawals', keep=KEEP)
term('payout', 'withdrawal', keep=KEEP)
