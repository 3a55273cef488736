"""vocabulary: rename observation to attestation

An attestation is what an observer signs, and each `ChainFact` in it is now an
`AttestedFact`. This changes `POST /api/v1/observations` with its field and
permission, the error code `observation-invalid`, a field of the snapshot, and
the title of the signed text."""
SOAK = '^sandbox/src/soak/'  # What a soak test has measured.
sub(r'^\| chain fact \| something that the log says of a blockchain, and that observers must see(.*)\n\| observation \|.*',
    r"| attestation | an observer's signed confirmation of what the log says of a blockchain\1", only='glossary')
term('chain fact', 'attested fact')
sub(r'\bobserved_facts\b', 'attested_facts')
term('observations', 'attestations', skip=SOAK)
term('observation', 'attestation', skip=SOAK)
