"""vocabulary: rename maker to initiator

The field `maker` of commands, events, projections, the API and the SQL views is
now `initiator`, and the error code `not-the-maker` is `not-the-initiator`.
The control keeps its names, `maker-checker` and `maker-not-checker`."""
# Other meanings.
sub(r'\b([Mm])aker(?=, model| Model)', r'\1anufacturer')
sub(r'makers of LDK', 'authors of LDK', only=r'Cargo\.toml')
sub(r'of other makers', 'of other vendors', only='^docs/')
term('maker', 'creator', only=r'e2e/hsm/|soak/setup|domain/src/key/(making|keygen)')
sub(r'\bmaker-1\b', 'ian-1', only='^console/')  # Pages show only the last 8 characters of an ID.
# The roles that may open a kind of proposal.
sub(r'\bmakers\b', 'initiator_roles', only=r'\.rs$', where='code')
term('makers', 'initiators')
term('maker', 'initiator', keep=r'(?i)maker[-_ ]?(not[-_ ]?)?checker|"m-maker"')
