"""vocabulary: rename charter to governance

The stream, its events `governance.*`, the error codes `governance-*`, the
projection, `GET /api/v1/governance` and `governance.toml` change with it. The
command `charter` of both CLIs becomes `genesis`.
"""
RS = r'\.rs$'
# The CLI's command.
move('cli/src/charter.rs', 'cli/src/genesis.rs')
move('services/server/src/admin/charter.rs', 'services/server/src/admin/genesis.rs')
CLI = r'^cli/src/(arguments|lib)\.rs|^services/server/src/admin/mod\.rs'
sub(r'\bcharter\b', 'genesis', only=CLI, where='code')
sub(r'\bCharter\b', 'Genesis', only=CLI, where='code')
sub('the charter, with which a log begins', "the log's genesis entry", only=CLI)
sub(r'\bCharterCommand\b', 'GenesisCommand', only='^(cli|services/server)/')
sub(r'\bcharter(?=::\{?\s*(DraftFile|SignatureFile))|(?<=strongroom_cli::)charter\b', 'genesis', only=RS)
sub(r'charter(?:(?<=strongroom charter)|(?<=strongroom-server charter)|(?= (draft|sign|show|found)\b)|(?=",\s*"(draft|sign|show|found)"))', 'genesis')
# These tests are about entry 1, and `governance` and `genesis` are taken there.
move('domain/tests/ledger/charter.rs', 'domain/tests/ledger/initialization.rs')
sub(r'^mod charter;', 'mod initialization;', only='^domain/tests/ledger/main')

for old, new in [('CharterText', 'GovernanceConfig'), ('CharterInForce', 'ActiveGovernance'), ('CharterFacts', 'GovernanceView'),
                 ('charter_facts', 'governance_view'), ('charter_in_force', 'active_governance'),
                 ('a_charters_threshold', 'the_governance_threshold'), ('the_charters_witnesses', 'the_governance_witnesses'),
                 ('two_charters', 'two_governance_configs'), ('found_charter', 'apply_genesis'), ('sign_charter', 'sign_genesis'),
                 ('make_charter', 'make_genesis'), ('power-second-charter', 'power-second-genesis'), ('time-charter-with', 'time-genesis-with')]:
    sub(old, new)
for p in [p for p in files if 'charter_facts' in p]: move(p, p.replace('charter_facts', 'governance_view'))
sub(r'(fn \w*_(?:a|its_only|missing|inconsistent|whole|the))_charter(?=[_(])', r'\1_governance_config', only=RS)

# Where the word meant entry 1.
sub(r'(is not a|expected a|a second|anything before the|has only its|has at least its|begins with its|log has only one|Only a|more than a) charter\b', r'\1 genesis entry')
sub(r'a charter with its id under', 'a genesis entry with its id under')
sub(r'only a charter, a', 'only the genesis entry, a', only='^replay/')
sub(r'although the charter was', 'although the genesis entry was', only='^services/server/')
sub(r"the charter's specification", 'governance.toml', only='^services/server/')
sub(r"server's configuration, charter and", "server's configuration, governance and", only='^services/server/')
sub(r'\| charter \|', '| governance |', only=r'\.md$')
sub(r'the charter(?= · )', 'the governance configuration', only='^docs/decisions/README')
# Running text. Code in doc tests and keys are left to the last rule.
sub(r"charter(?<=[ \n]charter)(?<!let charter)(?<!FROM charter)(?<!UPDATE charter)(?<!api charter)(s?)(?![\w/(`-]|\.\w|::| \{\{ ?genesis| \{ )",
    r'governance configuration\1', skip='/golden/', where='comment string prose')
# formats.md quotes the golden log of eventlog/format, which is hashed.
term('charter', 'governance', keep=r'^.*"charter":\{"log":"….*$')
