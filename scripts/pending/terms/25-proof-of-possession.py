"""vocabulary: rename spend proof to proof of possession

The signed message's title changes, and its hash tag becomes
`strongroom/proof-of-possession/v1`.
"""
term('spend proofs', 'proofs of possession')
term('spend proof', 'proof of possession')
# The engine doesn't load this directory, but this file is ours.
path = 'chains/tests/vectors/SOURCES.md'
files[path] = open(path).read().replace('spend_proof/', 'proof_of_possession/')
