"""vocabulary: rename edition to protocol version

The field `edition` becomes `protocol_version` in the log, the API and the
signer's status. The change is `change-protocol-version`, and the error code
`protocol-version`.
"""
# Rust and IVMS 101 have editions.
SKIP = r'(Cargo|rustfmt)\.toml$'
KEEP = r'20\d\d editions?|either edition|--edition|edition(\.workspace| = \\?"20)'
sub(r'([Ee]ditions) \(protocol versions\)', r'\1', only='^docs/')
sub(r', called editions', '', only='^domain/')
sub(r'An \*edition\* is a protocol version of the log\. It', "The log's *protocol version*", only='^docs/')
sub(r'an \*edition\*: the protocol version of its', 'a *protocol version*, which identifies its', only='^docs/')
sub(r'The edition of the rules\b', 'The edition')
sub(r'under the rules of edition', 'under edition')
sub(r'"edition       \{\}', '"protocol      version {}', only='^replay/')
# The error code is in kebab case, the field in snake case.
sub(r'(Edition = |\["(?:rule|code)"\],\s*)"edition"', r'\1"protocol-version"', only=r'\.rs$')
sub(r'= edition \]', '= protocol-version ]', only='^packaging/')
sub(r'^(\s*)edition$', r'\1protocol-version', only='spellings.txt')
sub(r'(?<= )edition\b', 'protocol_version', only='spellings.txt')
sub(r'field edition\b', 'field protocol_version', only='^packaging/')
sub(r'(?<=die "|ary ")edition\b|\bedition(?= \$next)', 'protocol version', only='^packaging/')
sub(r'it knows edition 2', 'it knows protocol version 2', only=r'\.patch$')
sub(r'next-edition', 'next-protocol-version')
term('editions', 'protocol versions', skip=SKIP, keep=KEEP)
term('edition', 'protocol version', skip=SKIP, keep=KEEP)
