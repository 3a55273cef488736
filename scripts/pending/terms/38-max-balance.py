"""vocabulary: rename ceiling to max balance

The policy rule `wallet-ceiling` becomes `max-balance`."""
term('wallet ceiling', 'max balance')
sub(r'\b([Aa]|wallet\'s) ceiling has three', r'\1 `max-balance` rule has three', only=r'\.rs$')
sub(r'Of the ceiling only', 'Of `max-balance` only', only=r'\.md$')
sub(r'above a ceiling', 'above a max balance', only=r'\.patch$')
term('ceilings', 'max balances', bare='-')
term('ceiling', 'max balance', bare='-')
