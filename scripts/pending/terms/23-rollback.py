"""vocabulary: rename resumption to rollback

The command is `roll-back-log`, its event `governance.log-rolled-back`, the
error code `log-rollback` and the signer's journal record `rolled-back`. The
CLI commands `ledger resumption` and `strongroom-signer resume` become
`rollback`, and approvers sign a rollback statement.
"""
# There, things resume in the ordinary sense.
OTHER = r'^(common|eventlog|chains|sandbox)/|^services/(compliance|lightning-gate|observer)/|^commands/src/(deposits|signers)/'
for p in [p for p in files if p.endswith('/resuming.rs')]: move(p, p.replace('resuming', 'rollbacks'))
sub(r'(?<=mod )resuming\b|\bresuming(?=::|\.rs)', 'rollbacks')
sub('Resumption:   ', 'Rollback:     ', only='/golden/')
sub('"resumed       ', '"rollback      ', only='^replay/')
sub(r'strongroom-signer resume\b', 'strongroom-signer rollback')
sub(r'"resume"', '"rollback"', only='^(tests|sandbox|signer)/')
sub(r'\bResume\b', 'Rollback', only='^signer/src/main')
sub('ResumeError', 'RollbackError', only='^(signer|tests)/')
sub(r'\bresumed\(_\)', 'rolled-back(_)', only='spellings.txt')
sub(r'resumed the log from', 'rolled the log back to')
sub(r'resume a log from', 'roll a log back to')
sub(r'resume the log before', 'roll the log back to before')
sub(r'resumed from (?=an earlier|before the end)', 'rolled back to ', skip=OTHER)
sub(r'resumes an earlier', 'rolls back to an earlier', only='^signer/')
sub(r'Resumes before', 'Rolls back to before', only='^signer/')
sub(r'resume it\.', 'roll it back.', only='^signer/')
sub(r'a_log_resumes_where', 'a_log_rolls_back_to_where', only='^signer/')
sub(r'resumption from before', 'rollback to before', only=r'\.md$')
sub(r'\b([Aa]|[Tt]he) resumed\b', r'\1 rolled-back', skip=OTHER, where='comment string prose')
sub(r'(given-up\)) from the entry before', r'\1 to the entry before', only='^docs/operate/problems')
move('domain/tests/golden/resume-log.json', 'domain/tests/golden/roll-back-log.json')
term('resumptions', 'rollbacks', skip='^common/')
term('resumption', 'rollback', skip='^common/')
term('resumed', 'rolled back', skip=OTHER)
term('resume', 'roll back', skip=OTHER, keep=r'resume_unwind|(Chain|Trail|History)::resume')
# No test regenerates this seed.
seed = 'signer/fuzz/seeds/certificate-golden'
files[seed] = open(seed).read().replace('"resumption"', '"rollback"')
