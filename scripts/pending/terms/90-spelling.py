"""vocabulary: use American spelling

This changes stored and served names too, such as
transfer.attempt-authorized, the state canceled and enrollment files."""
def cased(new): return lambda m: new.upper() if m[0].isupper() else new.capitalize() if m[0][0].isupper() else new
rules = [(rf'{s}is(?=e|ing|ation)', s + 'iz') for s in 'author canonical capital serial final initial normal optim organ random real recogn roman summar synchron'.split()]
rules += [('enrol(?=ment|s|(?-i:[^a-zL])|$)', 'enroll'), ('cancell(?=ed|ing)', 'cancel'), ('(?<!aria-)labell(?=ed|ing)', 'label'), ('modelled', 'modeled'),
    ('behaviour', 'behavior'), ('colour', 'color'), ('favour', 'favor'), ('flavour', 'flavor'), ('neighbour', 'neighbor'), ('licence', 'license'),
    ('catalogue', 'catalog'), ('judgement', 'judgment'), ('greyscale', 'grayscale'), ('fulfil(?=s|(?-i:[^a-zL]))', 'fulfill')]
for a, b in rules:
    sub('(?i)' + a, cased(b), skip='^eventlog/format/tests' if 'cancel' in a else None)
    for p in list(files):
        if (q := re.sub(a, b, p)) != p: move(p, q)
