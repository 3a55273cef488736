"""vocabulary: rename found and founding to initialize and genesis

The command `found` becomes `initialize`, its event `governance.initialized`,
its actor `genesis`, and the column `founded_at` `initialized_at`. Approvers
sign a genesis statement, and `genesis found` becomes `genesis apply`.
"""
RS = r'\.rs$'
GOLDEN_LOG = r'^.*"charter":\{"log":"….*$'
# The CLI's command.
ADMIN = '^services/server/src/admin/genesis'
sub(r'\bFound\(FoundInstitution\)', 'Apply(Apply)', only=ADMIN)
sub('FoundInstitution', 'Apply', only=ADMIN)
sub(r'Self::Found\(founding\) => founding', 'Self::Apply(apply) => apply', only=ADMIN)
sub(r'(genesis |genesis",\s*")found\b', r'\1apply')
sub(r'\$work/found\b', '$work/genesis-output', only='^packaging/')

# The log's command. Every other `found` is the past tense of "find".
sub(r'\b(Command|C)::Found\b', r'\1::Initialize', only=RS)
sub(r'\bFound\(Founded\)', 'Initialize(Founded)', only='^domain/')
move('domain/tests/golden/found.json', 'domain/tests/golden/initialize.json')
sub(r'golden/found\.json', 'golden/initialize.json')
sub(r'\{"found":', '{"initialize":', only='^domain/tests/golden/')
sub(r'\bfound(?<!-found)\(_\)', 'initialize(_)', only='spellings.txt')
sub('"found"', '"initialize"', only='^api/src/rest/domain_schemas|^replay/tests/.*segments')
sub('command is `found`', 'command is `initialize`', only='^docs/')
sub(r'\bfound_log\b', 'initialize_log', only='^domain/')
# Constructors of fixtures.
FIXTURES = r'^(?!domain/|chains/|eventlog/|common/)(sandbox/|tests/|.*/(tests|benches|testkit)/).*\.rs$'
for p in [p for p in files if re.match(FIXTURES, p) and 'found' in files[p]]:
    bare = '' if re.search(r'\bfound = (async )?(move )?\|', files[p]) else r'|(?<!owed\.)\bfound(?=\()'
    files[p] = re.sub(r'(?<=::)found\b|\bfound(?=_(on|with)\()' + bare, 'initialize', files[p])
sub(r'\b([Tt]o|they) found (?=a log|the log|one takes)', r'\1 initialize ')
sub('Found the institution', 'Initialize the log')

# Test modules can't be called `genesis`, because they import the testkit's module of that name.
for p in [p for p in files if p.endswith('/founding.rs') and not p.startswith('domain/src/')]:
    move(p, p.replace('/founding.rs', '/initialization.rs'))
sub(r'\buse [\w:]+[\w\s:{},*]*;|\bmod founding;|\bfounding(?=::|\.rs)', lambda m: re.sub(r'(?<!statement::)\bfounding\b', 'initialization', m[0]), skip='^domain/src/')

sub(r'Founders sign', 'The initial approvers sign', only='^docs/')
sub(r'\bFounders\b', 'Genesis', only=RS)
sub(r'"founders"', '"genesis"')
sub(r'\bfounders\b', 'genesis', only='^domain/tests/golden/')
sub(r'that founders\b', 'that the founders')
term('founders', 'initial approvers')
term('founding approver', 'initial approver')
term('founding approvers', 'initial approvers')
sub(r'The founding of a log', 'The initialization of a log')
sub(r'\b(tests|check that) the founding\b(?! s)', r'\1 initialization')
sub(r'Founding the log', 'Initializing the log')
sub(r'([Tt]hose of|Destinations from) the founding\b', r'\1 the genesis entry')
sub(r'\b(since|[Aa]fter|at) (?:the|its) founding\b(?! s)', r'\1 genesis')
sub('the draft that was founded', 'the draft that was applied')
sub('as it was founded', 'as it was at genesis', only='^projections/')
term('founding', 'genesis')
term('founded', 'initialized', keep=GOLDEN_LOG)
term('founds', 'initializes')
# Regeneration overwrites seeds, but doesn't delete any.
import os
if os.path.exists('signer/fuzz/seeds/entry-found'): os.rename('signer/fuzz/seeds/entry-found', 'signer/fuzz/seeds/entry-initialize')
