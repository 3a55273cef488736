"""vocabulary: rename EIP-1559's max_fee to max_fee_per_gas

It is a price per gas, and `max_fee` is about to name a transfer's total.
No stored or served name changes."""
assert any('fee_cap' in t for t in files.values()), 'must run before the fee cap is renamed'
# Lightning's and the policy's `max_fee` are totals. The field of the frozen test vectors stays.
evm = [p for p, t in files.items() if p.endswith('.rs') and 'max_fee' in t and 'lightning' not in p
       and ('ethereum' in p or re.search(r'\bGas \{|maximum fee per gas', t))]
sub(r'(?<!vector\.)\bmax_fee\b(?!: String)', 'max_fee_per_gas', only='^(%s)$' % '|'.join(map(re.escape, evm)))
sub(r'in wei: `max_fee_per_gas` of EIP-1559', 'in wei, as in EIP-1559', only='^chains/')
sub(r'above the maximum fee \{max\}', 'above the max fee per gas {max}', only='^chains/')
