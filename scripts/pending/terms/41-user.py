"""vocabulary: rename person and people to user and users

This changes the fields `person` and `people`, the actor prefix `person:`, the
proposal kind and quorum `people` with its event and permissions, the paths
`/people`, the flag `--person ID` and the approval messages. The screening
outcome and waiting party `people` is now `human`. Data subjects and sanctioned
persons keep their names."""
COMPLIANCE = '^services/compliance/'
def rename(one, many, **scope):
    term('person', one, **scope); term('people', many, **scope)
def human(m):
    words = {'person': 'human', 'people': 'humans', 'Person': 'Human', 'People': 'Humans'}
    return re.sub('|'.join(words), lambda w: words[w[0]], m[0])

# A check that software can't decide.
sub(r'\b(Party|ScreeningOutcome)::People\b', r'\1::Human')
sub(r'\bPeople = "people"', 'Human = "human"', only='^domain/src')
sub(r'Self::People(?= => "compliance)', 'Self::Human', only='^domain/src')
sub(r'''((?:\b(?:unanswered|alike|high|medium|waits_for)"? ?[:=] ?|"client",\s*|\(_, Some\(|"waiting": ?|"refuse"\], "example": )["'])people\b''', r'\1human')
sub(r'"people"(?=, "clear")', '"human"')
sub(r'\b(needs|is_for)_people\b', r'\1_human')
sub(r'\b(for|asks|asking|day_without)_people\b|day_without_people', human)
sub(r'\banswer_of_people\b', 'human_answer')
sub(r'\bpeople\b', 'waits_for_human', only=COMPLIANCE + 'src/travel/deposits', where='code')

# In contrast to software.
sub('|'.join([
    r'[Oo]nly (a person|people)\b(?! who has just| with the epoch)', r'waits for a person while|(needs|without) a person(?= is| at|\.| \|)', r'No person (approves|has)',
    r'\b[Aa] person (must (find|correct|change|look|then|act)|has to do|should do|has acted|runs|does|would\.|takes them|sees these|may repair|to look)',
    r'[Pp]eople[ -](and|or)[ -]programs', r'[Pp]erson or program', r'people are too slow', r'instead of people', r'like a person\'s\.',
    r'(?<!quorum )(?<!room )\b[Ff]or people(?= to read|[.,]| which| go| it calls| and GraphQL|$)', r'(as|that|because|and) people read\b(?! and sign)', r'people can(.t)? see(?! wh)',
    r'which people$', r'(rules? that asks?|of them asks|must ask|metrics and) people(?! for)', r'and people for$', r'that people approve would', r'People must approve refills',
    r'Never a person \|', r'"people decide"', r'[Pp]eople review', r'people then decide', r'compared by people', r'what people clear', r'that people cleared', r'ment to people', r'People still$',
]), human, skip='^(services/compliance|common/sanctions)/')
sub(r"other people's generators", 'third-party generators')

sub(r'(?<=let )people(?= = listed)|(?<=\{)people(?=\} unlocked)', 'custodians', only='^replay/src/.*/custody')
sub('PersonId', 'UserId')
sub(r'PeopleChange\b', 'UserChange')
sub(r'_(peoples|persons)_(?=rights|roles)', '_users_')
term('people changes', 'user changes', only='^console/', keep=r'people changes')

# Natural persons: clients, payees, and people who need no account.
NATURAL = '|'.join([
    r'\bin person(?=,? or\b|\.\s)', r"[Nn]ever (by )?a person.s name", r'not name a\s+(/// )?person', r'/// person\. An account', r"n't name people", r'never names of people', r'The log has no names of people',
    r'person or company', r'people, companies', r'million people', r'--bench people', r"erasing a person", r"other people's assets", r'People who must not be paid',
    r'\}/person\b', r'two people (should build|can.t tell)', r'Two people with the same log', r'People with an account', r"people who don't trust", r'different people operate', r'another person than',
    r'a second person', r'sites and people', r'people with a PSBT', r'people outside', r'people who hold these', r'four people must', r'Fewer people would', r'people can then rebuild',
    r'"identity",\s*"--person"', r'--person FILE', r'"--person",\s*&other', r'person\.json',
    r'"actor":"person:…',  # Excerpts of eventlog/format/tests/golden/log.jsonl, with its hashes.
])
SUBJECT_FILES = r'e2e/(browser/officers|exchange)\.rs'
rename('user', 'users', keep=NATURAL,
       skip=COMPLIANCE + r'|^common/sanctions/|^eventlog/format/tests/golden\.rs|^docs/operate/compliance\.md|' + SUBJECT_FILES)
term('people', 'users', only=SUBJECT_FILES)
sub(r'"--person"(?=,\s*(id|officer)\b)', '"--user"', only=SUBJECT_FILES)
sub(r'(?<=before )people|(?<=so )people(?= import)|(?<=names the )people|(?<=quorum for )people|(?<=Only )(people|humans)|People(?= with the role| know it)|(?<=`--)person(?=`)',
    lambda m: {'People': 'Users', 'person': 'user'}.get(m[0], 'users'), only=r'^docs/operate/compliance\.md')

# The compliance server has both: its users, and the persons whose data it stores.
rename('user', 'users', keep=r'\bPerson\b|let person = Person|now,\s*&person|in person or|it is about people|gets names of people',
       only=COMPLIANCE + r'(src/((command/|pages/)?cases|journal|access_log|pages/(decision|messages|mod|passkey)|server/(config|site)|travel/address)\.rs|templates/(cases?|passkey)\.html|tests/(compliance/cases|private/(orders|directives))\.rs)')
term('person', 'user', only=COMPLIANCE + r'src/private/(order|directive)')
term('person', 'user', only=COMPLIANCE + 'src/command/personal_data', where='code', keep=r'\bPerson\b|person: (Option<Path|Person\b)|self\.person|&person\b')
sub(r'(?<=caller\.)person\b|(?<=officer\.)person\b|\bperson(?=: ([A-Z_]+\b|reader))', 'user', only=COMPLIANCE)
sub(r'"--person"(?=,\s*&(officer|maker|initiator)\b)', '"--user"', only=COMPLIANCE)
sub(r'::People\b', '::Users', only=COMPLIANCE)
sub(r'(?<=governance\.)people\b|(?<=charter\.)people\b|(?<=Before )people|(?<=for the )people(?= who are assigned)|people(?= import| have tested)', 'users', only=COMPLIANCE)
sub(r'People(?= are reminded)', 'Users', only=COMPLIANCE)
sub(r'people(?= must be reminded)', 'users', only=COMPLIANCE)
sub(r"person(?= or this server|'s list of)", 'user', only=COMPLIANCE)
sub(r'[Pp]eople (decide|review|look|compare|must (look|compare)|can order|have agreed|know about)|(waits for|answer of|braces, for) people|fn people_(look|can)', human, only='^(services/compliance|common/sanctions)/')
sub(r"\b([Uu]sers)(['’])s\b", r'\1\2')
sub(r'(?<=\\nusers) {8}(?=\{)', ' ' * 9, only='^replay/src')

# No test regenerates this seed.
SEED = 'signer/fuzz/seeds/certificate-golden'
files[SEED] = open(SEED).read().replace('"person"', '"user"')
