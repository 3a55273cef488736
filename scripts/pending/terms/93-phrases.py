"""vocabulary: use the standard terms for threats, networks and MPC

Compromised server, attacker, mainnet, testnet, MPC key and air-gapped."""
term('stolen server', 'compromised server'); term('stolen servers', 'compromised servers')
term('thieves', 'attackers'); term('thief', 'attacker'); term('thiefs', 'attackers')
for kind in 'main', 'test':
    term(f'{kind} networks', f'{kind}nets'); term(f'{kind} network', f'{kind}net')
for s in '', 's':
    term(f'key{s} in shares', f'mpc key{s}', prose=f'MPC key{s}')
    term(f'signer{s} without a network', f'air gapped signer{s}', prose=f'air-gapped signer{s}')
