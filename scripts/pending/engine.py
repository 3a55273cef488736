"""Re-runnable textual renames.  Usage, in a git checkout:  python3 scripts/pending/engine.py scripts/pending/terms/NN-name.py ...
Edits tracked files in place and stages moves. A term file's docstring is its commit message; it calls term(), sub(), move()."""
import re, subprocess, sys, os, bisect
# Third-party data, and signed/hashed fixtures that are regenerated or must stay as they are.
FROZEN = re.compile(r'^scripts/pending/|(^|/)(Cargo\.lock|LICENSE|go\.(mod|sum)|CHANGELOG\.md|\.git-blame-ignore-revs)$|/vectors/|/seeds/|^signer/tests/life/|^(eventlog/format|common/secrets|projections/zk-reserves)/tests/golden/|\.(tsv|xml|hex|sol|cairo|go|copyright|png|woff2)$|sierra\.json|dcap-qvl/|plex-license|vectors\.txt')
files = {}; orig = {}; moved = {}
def load():
    for p in subprocess.check_output(['git', 'ls-files'], text=True).splitlines():
        if FROZEN.search(p) or os.path.islink(p): continue
        try: files[p] = orig[p] = open(p, newline='').read()
        except (UnicodeDecodeError, FileNotFoundError): pass
def chosen(only, skip):
    return [p for p in files if (not only or re.search(only, p)) and not (skip and re.search(skip, p))]
RS = re.compile(r'''//[^\n]*|\bb?r(\#*)".*?"\1|"(?:\\.|[^"\\])*"|'(?:\\.[^']*|[^'\\])\'''', re.S)
PY = re.compile(r'''#[^\n]*|""".*?"""|"(?:\\.|[^"\\\n])*"|'(?:\\.|[^'\\\n])*\'''', re.S)
JS = re.compile(r'''//[^\n]*|/\*.*?\*/|"(?:\\.|[^"\\\n])*"|'(?:\\.|[^'\\\n])*\'''', re.S)
def kinds(p, t):
    """Returns a function from an offset to 'code', 'comment', 'string' or 'prose'."""
    e = p.rsplit('.', 1)[-1]
    if e in ('md', 'html', 'txt'):
        rx = {'md': r'```.*?```', 'html': r'\{\{.*?\}\}|\{%.*?%\}|<script.*?</script>', 'txt': r'"[^"\s]*"'}[e]
        spans, default = [(m.start(), m.end(), 'string' if e != 'html' else 'code') for m in re.finditer(rx, t, re.S)], 'prose'
    else:
        rx = RS if e in ('rs', 'patch') else JS if e in ('js', 'mjs', 'css', 'json') else PY
        spans, default = [(m.start(), m.end(), 'comment' if m[0][0] in '/#' else 'string') for m in rx.finditer(t)], 'code'
    starts = [s[0] for s in spans]
    def at(i):
        k = bisect.bisect_right(starts, i) - 1
        return spans[k][2] if k >= 0 and i < spans[k][1] else default
    return at
def sub(pattern, repl, only=None, skip=None, where=None):
    """re.sub (MULTILINE) in files whose path matches `only` and not `skip`; `where` is e.g. 'code' or 'comment prose'."""
    rx = re.compile(pattern, re.M); hit = False
    for p in chosen(only, skip):
        t = files[p]
        if not rx.search(t): continue
        at = kinds(p, t) if where else None
        files[p] = rx.sub(lambda m: m[0] if at and at(m.start()) not in where else repl(m) if callable(repl) else m.expand(repl), t)
        hit |= files[p] != t
    if not hit: print('NO MATCH', pattern[:90], only)
def move(a, b):
    """Moves a file or directory. References to it are yours to sub()."""
    hit = [p for p in files if p == a or p.startswith(a + '/')]
    if not hit: print('NO FILE', a)
    for p in hit:
        q = b + p[len(a):]
        assert q not in files, ('exists', q)
        files[q] = files.pop(p); moved[q] = moved.pop(p, p)
def term(old, new, only=None, skip=None, keep=None, prose=None, bare='_', where=None):
    """Replaces whole words (give plurals separately) in snake_case, kebab-case, CamelCase, UPPER_CASE, prose and paths; fixes a/an.
    keep: regex of text to leave alone.  prose: another replacement for running text.
    bare: the separator where one word becomes several in a key-like string ("booking")."""
    ow, nw = old.split(), new.split()
    rx = re.compile(r'(?:[ _-]|\n[ \t]*(?://[/!]? |# )?)?'.join(ow), re.I)
    def convert(p, t, is_path=False):
        at = (lambda i: 'path') if is_path else kinds(p, t)
        kept = [m.span() for m in re.finditer(keep, t, re.M)] if keep else []
        out = ''; last = 0
        for m in rx.finditer(t):
            s, (i, j) = m[0], m.span(); a, b = t[max(0, i - 60):i], t[j:j + 60]
            a = re.sub(r'\\[nt]$', '\n', a)
            if re.search(r'[A-Za-z]\Z', a) and not (s[0].isupper() and (a[-1].islower() or s[1].islower())): continue
            if re.match('[a-z]', b) or (s.isupper() and re.match('[A-Z]', b)): continue
            if re.search(r'[A-Za-z0-9+/]{45}', a[-25:] + b[:25]) and re.search(r'\d', a[-25:] + b[:25]): continue
            k = at(i)
            if any(x < j and i < y for x, y in kept) or (where and k not in where): continue
            inner = re.search(r'[ _\n-]', s)
            ticked = t[t.rfind('\n', 0, i) + 1:i].count('`') % 2 == 1
            if inner: sep = inner[0].replace('\n', ' ')
            elif len(ow) > 1 or re.search(r'[A-Za-z]\Z', a) or re.match('[A-Z]', b): sep = ''
            elif a[-1:] == '_' or b[:1] == '_' or s.isupper() or re.match(r'\.(rs|py)\b', b) or re.search(r'(src|tests)/([\w/]*/)?\Z', a): sep = '_'
            elif re.match(r'\.(md|html|toml|txt|json|v1)\b', b) and k != 'code' or is_path: sep = '-'
            elif k == 'code' or a.endswith('::') or b.startswith('::'): sep = '' if s[0].isupper() else '_'
            elif a[-1:] in ('-', '/', '#') or re.match(r'-[\w{]', b): sep = '-'
            elif ticked and s[0].isupper(): sep = ''
            elif a[-1:] in ('{', '$') or re.match(r' ?=|\(', b): sep = '_'
            elif s.islower() and (ticked or re.search(r'''["'\[.]\Z''', a) and re.match(r'''\\?["'\]]|\.[\w{]''', b)): sep = bare
            else: sep = ' '
            if sep == ' ' and inner and k == 'code' and p.endswith('.rs'): continue
            w = prose.split() if prose and sep == ' ' else nw
            r = w[0] + ''.join(x.capitalize() for x in w[1:]) if sep == '' else sep.join(w)
            r = r.upper() if s.isupper() else r[0].upper() + r[1:] if s[0].isupper() else r
            if '\n' in s:
                brk = re.search(r'\n[ \t]*(?://[/!]? |# )?', s)[0]
                r = r.replace(' ', brk, 1)
            head = t[last:i]
            if not (k == 'code' and head.endswith(' ')):
                vowel = re.match(r'(?!us|ut)[aeiou]|hsm|mpc', r.lower())
                head = re.sub(r'(?<![A-Za-z0-9])([Aa])n?([ _-])\Z', r'\1n\2' if vowel else r'\1\2', head[-5:]).join([head[:-5], ''])
            out += head + r; last = j
        return out + t[last:]
    hit = False
    for p in chosen(only, skip):
        if ow[0] in files[p].lower():
            t = convert(p, files[p]); hit |= t != files[p]; files[p] = t
        if ow[0] in p and (q := convert(p, p, True)) != p: move(p, q)
    if not hit: print('NO MATCH', old, only)
def collisions(p, old, new):
    """Two different local names of one function that became the same name: that can shadow silently."""
    if p.endswith('.rs'):
        strip = lambda t: RS.sub(lambda m: ' '.join(re.findall(r'\{(\w+)', m[0])) if m[0][0] != '/' else '', t); split = r'\bfn '
    elif p.endswith(('.py', '.js', '.sh')) or p.startswith('scripts/'): strip = lambda t: re.sub(r'(#|//) .*', '', t); split = r'\b(?:def|function) '
    else: return
    names = lambda f: re.findall(r'(?<![.\w])(?<!::)[a-z_]\w*\b(?!::)', f)
    for f, g in zip(re.split(split, strip(old)), re.split(split, strip(new))):
        if f != g and len(x := names(f)) == len(y := names(g)):
            seen = {}
            for u, v in zip(x[1:], y[1:]): seen.setdefault(v, set()).add(u)
            for v, us in seen.items():
                if len(us) > 1: print('COLLISION', p, 'fn', x[0], sorted(us), '->', v)
def run(script):
    files.clear(); orig.clear(); moved.clear(); load()
    scope = dict(term=term, sub=sub, move=move, files=files, re=re)
    exec(compile(open(script).read(), script, 'exec'), scope)
    modes = {q: os.stat(p).st_mode for q, p in moved.items()}
    for p in moved.values(): os.remove(p)
    for p, t in files.items():
        before = orig.get(moved.get(p, p))
        if t != before or p in moved:
            if before: collisions(p, before, t)
            os.makedirs(os.path.dirname(p) or '.', exist_ok=True); open(p, 'w', newline='').write(t)
            if p in modes: os.chmod(p, modes[p])
    subprocess.check_call(['git', 'add', '-A'])
    return scope.get('__doc__')
if __name__ == '__main__':
    for script in sys.argv[1:]: run(script)
