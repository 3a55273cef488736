"""vocabulary: rename an approver's answer to vote

The command and operation `answer-proposal` is now `cast-vote`, `relay-answer` is
`relay-vote`, and `already-answered` is `already-voted`. The field and query
parameter `answer` is `vote`, and the projection `answers` is `votes`, with
`voted_at`."""
FORMS = {'': 'vote', 's': 'votes', 'ed': 'voted', 'ing': 'voting', 'er': 'voter'}
WORD = re.compile(r'(answer)(s|ed|ing|er|)(?![a-z])|(Answer)(s|ed|ing|er|)(?![a-z])|(ANSWER)(S)\b')
OBJECT = re.compile(r' (it|them|one|some of|proposals|(a|the|this|later) proposals?)\b')
def votes(text, keep=None):
    """Renames every form of the word, and repairs articles and prepositions."""
    kept = [m.span() for m in re.finditer(keep, text, re.M)] if keep else []
    def word(m):
        if any(x < m.end() and m.start() < y for x, y in kept): return m[0]
        new = FORMS[m[0][6:].lower()]
        new = new.upper() if m[5] else new.capitalize() if m[3] else new
        return '\0' + new + (' on' if OBJECT.match(text, m.end()) else '') + '\1'
    text = WORD.sub(word, text)
    text = re.sub(r'(?<![A-Za-z])([Aa])n([ _])\0', r'\1\2', text)
    text = re.sub(r'\x01 (to(?= (an?|the|open|proposals|all)\b)|about)', ' on', text)
    return re.sub('[\0\1]', '', text)
def inside(pattern, only=None, skip=None, keep=None):
    sub(pattern, lambda m: votes(m[0], keep), only=only, skip=skip)
def whole(only, keep=None, skip=None):
    inside(r'(?s)\A.+', only, skip, keep)

# A file that imports the testkit's `vote` must not shadow it.
for path, text in files.items():
    found = re.search(r'(builders::\{)([^}]*?)\bvote\b,?', text)
    if found and re.search(r'fn answer\(|answer: Answer|let answer\b', text):
        text = text.replace(found[0], found[1] + ('' if 'self' in found[2] else 'self, ') + found[2])
        files[path] = re.sub(r'(?<![\w.:])vote\(', 'builders::vote(', text)

# Names with one meaning.
term('answer proposal', 'cast vote', keep=r'(?i)answer\s+proposal')
sub(r'\bAnswerApproval\b', 'CastVote')
sub(r'\bAnswerPolicy\b', 'VoteOnPolicy')
sub(r'(?<=views::)Answered\b', 'VoteRecorded')
sub(r'answer( that was recorded\.\s+)Answered\b', r'vote\1VoteRecorded', only='^api/')
sub(r'\bis_to_answer\b', 'awaits_my_vote')
sub(r'\b(proposals_)?to_answer\b', r'\1awaiting_vote')
sub(r'data-unanswered', 'data-before-vote')
sub(r'\bpass_on_answer\b', 'relay_vote')
inside(r'\b(SignedAnswer|RelayAnswer|OfficerAnswer|AlreadyAnswered|already-answered|relay[-_]answer|can_answer|verify_answer|answers_unless_closed|answered_at|ANSWERS|forged_answers|'
       r'key-holders-answer|data-answer(ed)?|form\.answer|showAnswered|recorded_answer|(statement|Append)::Answer|[Pp]roposal::[Aa]nswers?|Answer::(Approve|Decline))\b|\?answer=|\.answers\(\)(?!\s*\.await)')
move('docs/audit/controls/key-holders-answer.toml', 'docs/audit/controls/key-holders-vote.toml')
inside(r'''\banswer\\?"?\]?(:|,| ==?) ?\\?["'](approve|decline)\b|\bproposal"?\]?\["answers"\](\[0\]\["answer"\])?|(FROM |reports\.)answers\b( WHERE answers\.)?|proposal's `answers`|cast-vote \{ proposal, answer''')
inside(r'["`]answer-(?!check)|"answer",\s*"Answers that no|## Answers that no', only='hostile')

# Prose.
sub(r'\b(proposal that nobody needs to|proposal that was|proposal could not be|limits what it can|there is nothing to|proposals that nobody|question that \w+|that a quorum|that are being|when these are|it hasn.t|those that they have) answer(s|ed|)\b(?=[.,"]| any| or)',
    lambda m: votes(m[0]) + ' on', only=r'^(api/src/application|domain|cli/src/follow|tests/(attack|tests/jobs/records))')
sub(r'answers of programs about', 'votes of programs on', only='^domain/')
sub(r'It answers only about', 'It votes only on', only='glossary')
sub(r'"not answered: trying', '"no vote cast: trying', only='^cli/')
inside(r"(?i)\b(your answer|(users?|Cyd|Ian) (can|can't|have to) answer( it)?|nobody can answer( it)? any more|time to answer ran|answer(s|ing)? (to )?(a |later )?proposals?|answered later proposals|submit answers|"
       r"(user|approver) (who )?answer(s|ed)|user's answers|signs to answer it|(and|asked|initiator) can't answer( it|(?=\.))|An answer belongs|and this answer|beside its answers|you have answered one|signs answers with|"
       r"because the answer is signed|right to answer|officer's answer to a|nor answer without|first approver's answers|how many answers are sent|how long the answer took|of them may have answered|Users request, answer|when their answers were|answer that the text gives|no answer in the year|and the second answer)", skip='templates/ask')
inside(r'An answer counts|an answer (after the expiry|of)|second answer|the answer and the whole', only='lifecycles')

# Files in which it has no other meaning, except for what is kept.
whole(r'^domain/src/(approval_key/|audit/|(charter|governance)/(change|user|rights)|decision/(policy_change|proposal|together|bulk\w*)\.rs|proposal/(event|mod|tests|kinds/transfer)|\w+/(approval|together)\.rs|statement/mod)')
inside(r'approver has already answered', only='^domain/src')
inside(r'\bCastVote \{[^{}]*\}|\bSignedVote \{[^{}]*\}', only=r'\.(rs|patch)$', keep='answer of a passkey')
whole(r'^domain/(testkit/|tests/ledger/(audit|book\w*|governance|payment|programs|properties|together)\.rs)', keep=r'signer answers|AnswerCheck|\bAnswered\b|unanswered|answer: (Verdict|OnComp)|sign_answer')
whole(r'^api/src/(application/approvals|mail/mod)', keep=r'self\s*\.answer\(|\banswered[,(]|answer of (a|the) passkey')
inside(r'`decline`\.\s+answer:', only='^api/src/application/views')
whole(r'^cli/src/(approve|follow)', keep=r"system's answer|it answers \{")
whole(r'^commands/src/(bus/tests|deadlines)')
whole(r'^console/(src/(approvals|frame|overview|users|policy|statement|withdrawals?)\.rs|src/assets/statement|templates/(approvals?|users?|policy|rights|withdrawals?)\.html)|^services/compliance/templates/decision')
inside(r'\.answer >|answer at the bottom', only=r'\.css$')
inside(r'this answer, or for any answer|showVoted\(answer|voted="\$\{answer|\{ answer,|answer === "approve', only=r'^console/.*\.js$')
whole(r'^projections/(src/\w+/proposals|tests/projections/(questions|world/))', keep='signer answers')
whole(r'^replay/src/command/(as_of|explain/narrator)')
inside(r'before any answer|signed with an answer', only='^replay/src')
whole(r'^services/compliance/src/pages/decision', keep=r'\b_answer')
whole(r'^tests/(attack/src/life|tests/model/(append|cast|network|reading|server))\.rs', keep='Loss::Answer')
inside(r'answer = \|user\||answer\([01]\)', only='model/honest')
whole(r'e2e/hostile/entries', keep=r'\banswers[,(}]|has the answer to each')
whole(r'^services/server/tests/api/approvals')
inside(r'proposal: &str, answer: &str|vote=\{answer\}|(ordered|amount|proposal|await), \*?answer\b|the answer that the log has', only='server/tests/api/programs')
inside(r'\bapprove\s*\.answer\(|\bworld\s*\.answer\((?=question|proposal)|\.answer\((?=[^;{}]*\bVote::)', only=r'\.rs$')
inside(r'\.answer\((?=proposal,)|\bledger\s*\.answer\(', only=r'\.rs$')
inside(r'\|answer\|\s*answer\["(approver|vote)"\]', only=r'\.rs$')

# The rest, function by function, so that it doesn't depend on where fixtures live.
def function(text):
    def rename(pattern): return re.sub(r'//.*|' + pattern, lambda m: m[0] if m[0][:2] == '//' else votes(m[0]), text)
    if re.search(r'\.votes\(\)|::votes\b|\["votes"\]|\bVotes\b|answers\.opened\.subject|&context,\s*answers', text):
        text = rename(r'(?<![.\w"-])answers\b(?![(-])')
    if re.search(r'\b(Cast|Signed)Vote \{[^{}]*\bvote\b(?!:)|\bvote: answer\b|answer(: | = )[\w:]*\bVote\b|let \(answer, approver\)|answer = &\w+\["proposal"\]\["votes"\]', text):
        text = rename(r'(?<![.\w"-])answer\b(?![(-])|\Afn answer\b(?=[^{]*\bVote\b)')
    return text
for path, text in files.items():
    if not path.endswith('.rs') or 'nswer' not in text: continue
    if re.search(r'\bVote::|statement::(Vote\b|\{[^}]*\bAnswer\b)', text):
        text = re.sub(r'(?<!::)(?<!// )\bAnswer\b', 'Vote', text)
    if re.search(r'proposal::(Votes\b|\{[^}]*\bAnswers\b)', text):
        text = re.sub(r'(?<!// )\bAnswers\b', 'Votes', text)
    files[path] = ''.join(map(function, re.split(r'(?=\bfn )', text)))

# Request bodies in tests.
def body(m): return re.sub(r'(?<![.\w])answer\b', 'vote', m[0])
sub(r'let answer = (server\.signed\(|json!\(\{ "vote")(?:(?!let answer\b)[^\n]|\n(?! {0,4}\}\n))*', body, only=r'tests/.*\.rs$')
sub(r'\b([Aa])n vote\b', r'\1 vote')
sub(r"(?<=can't vote)(?= this proposal| her own)|(?<=user votes)(?= a proposal)|(?<=that the user can vote)(?= now)", ' on', only=r'\.rs$')
sub(r'(?<=vote )to(?= this proposal| all of them)|(?<=votes )to(?= all of them)', 'on', only=r'\.rs$')
