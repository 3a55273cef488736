"""vocabulary: rename upkeep to gas station

The policy's `upkeep` becomes `gas_station` (`gas-station` in TOML), and the
snapshot's becomes `fee_budgets`. In the compliance server, upkeep becomes
retention."""
sub(r'\bupkeep(?=\(&?store)', 'run_retention', only='^services/compliance/')
term('upkeep', 'retention', only='^services/compliance/')
# What a day's internal transfers have used.
sub(r'(\bstate\s*\.)upkeep\b', r'\1fee_budgets', only=r'\.(rs|patch)$')
sub(r'(pub |self\s*\.)upkeep\b', r'\1fee_budgets', only=r'^domain/src/state')
sub(r'budgets, upkeep', 'budgets, fee_budgets', only=r'spellings\.txt')
sub(r'\bupkeep\b', 'gas_station', only=r'spellings\.txt')
HERE = '^(%s)$' % '|'.join(re.escape(p) for p, t in files.items() if 'upkeep' in t.lower())
for old, new in [
    (r'(?<=["/])Upkeep(?=")', 'GasStation'),
    (r'Upkeep allows', 'The gas station allows'),
    (r'to pay for a day of upkeep', "for a day's fee budget"),
    (r'limits for upkeep in', 'a gas station in'),
    (r"says what the network's upkeep may cost, and who pays", 'gives the network a gas station: an account and its limits'),
    (r"that a day's upkeep may cost", "in a day's fee budget"),
    (r"day's upkeep may cost", "day's fee budget is"),
    (r"(day's\s+/// )upkeep may cost", r'\1fee budget allows'),
    (r"day's `?upkeep`?", "day's fee budget"),
    (r'The account for upkeep', "The gas station's account"),
    (r', and who pays for upkeep', ' and a gas station'),
    (r'and pays for upkeep', 'and is the gas station'),
    (r'another account pays for upkeep, or it may cost more', 'the gas station has another account, or may spend more'),
    (r'names for the upkeep of', 'names as the gas station of'),
    (r'ETH of upkeep', "ETH of the gas station's fee budget"),
    (r'counts as upkeep', "counts toward the gas station's fee budget"),
    (r'What upkeep was (\w+) to cost', r'What the gas station was \1 to spend'),
    (r'what_upkeep_may_cost', 'what_the_gas_station_may_spend'),
    (r', upkeep in the policy', ', a gas station in the policy'),
    (r'\b(fee for|cap for|more than|lets|budget of) upkeep', r'\1 the gas station'),
    (r'\| upkeep \| what a wallet may spend on (.*) \|', r'| gas station | the account that pays for \1 on a network, with its max fee and daily fee budget |'),
    (r'(?<=`)upkeep(?=`)|(?<=")upkeep(?=: )|(?<=group! \{ ")upkeep', 'gas-station'),
    (r'hostile/upkeep\.rs', 'hostile/gas_station.rs'),
]: sub(old, new, only=HERE)
sub(r'(^|\[)upkeep\.', r'\1gas-station.', only=r'\.(md|toml)$')
sub(r'max_fee must be at least 1, and at most per_day', 'max-fee must be at least 1, and at most per-day', only='^domain/')
term('upkeeps', 'gas stations')
term('upkeep', 'gas station')
