"""vocabulary: rename fees from to fee account

The field `fees_from` becomes `fee_account`, and the error code and CLI flag
`fees-from` become `fee-account`. Approval messages say "Fee account:"."""
sub(r'\bfee_account\b', 'describe_fee_account', only='^domain/src/proposal/')
sub(r'\bFees? from: +', 'Fee account:  ')
sub(r'"Fees? from(:?)"', r'"Fee account\1"')
term('fees from', 'fee account', keep=r'[Ff]ees\s[\s/!#]*from')
