"""vocabulary: rename a client's shortfall to overdraft

The ledger account, field and column `shortfall` of accounts, balances,
postings and positions become `overdraft`. So do `shortfall_booked`, the purpose
`shortfall-covered`, the error code `account-shortfall` and the job
`shortfalls`. A shortfall is now always money that wallets lack."""
WALLETS = (r'reconciliation|coverage|observer|^chains/|^SECURITY|^api/src/config|^domain/src/wallet/|/days\.rs'
           r'|hardening|jobs/records')
term('shortfalls', 'overdrafts', skip=WALLETS)
term('shortfall', 'overdraft', skip=WALLETS, keep='Shortfall: wallets')
sub(r'(Totals \{[\w\s,]*|"owed",\s*)shortfall\b', r'\1overdraft', only='^commands/src/reconciliation')
sub(r'^\| overdraft \|.*\n', r'\g<0>| shortfall | how much less a wallet has on its chain than in the ledger |\n', only='glossary')
