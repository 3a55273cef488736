"""Compiler-guided renames: mark (deprecate definitions), then apply the spans of rustc's warnings."""
import re,glob,sys,json,subprocess,collections,os
def table():
    out=[]
    for l in open('scripts/pending/types.txt'):
        if l[0]=='#': g=l[2:].strip(); continue
        w,*ps=l.split(); c,m=w.split(':')
        fs=[f for f in glob.glob(f"{c}/src/{m.replace('**','**/*')}.rs",recursive=True) if not re.search(r'/tests',f)]
        for p in ps:
            o,n=p.split('='); ty,_,me=o.partition('.'); defs=[]
            for f in fs:
                t=open(f).read()
                rx=rf'^    ()(?:pub(?:\([^)]*\))? )?(?:const |async )?fn ({me})[(<]' if me else rf'^ *()pub(?:\([^)]*\))? (?:struct|enum|trait|type) ({ty})\b'
                for x in re.finditer(rx,t,re.M):
                    if me:
                        im=re.findall(r'^impl.*',t[:x.start()],re.M)
                        if not im or not re.match(rf'impl(<.*?>)? {ty}\b',im[-1]): continue
                    ls=t.rfind('\n',0,x.start(1))+1
                    defs.append((f,t.count('\n',0,ls),x.start(1)-ls,x.start(2)-ls))
            if not defs or (len(defs)>1 and not me): print('DEFS',w,o,defs)
            out.append(dict(g=g,old=me or ty,new=n,ty=ty if me else None,defs=defs))
    return out
T=table()
git=lambda *a: subprocess.check_output(['git',*a],text=True)
if sys.argv[1]=='lint':
    words=collections.defaultdict(set)
    for f in git('ls-files','*.rs').splitlines():
        if os.path.exists(f):
            for w in set(re.findall(r'(?:struct|enum|trait|type|as) ([A-Z]\w+)',open(f).read())): words[w].add(f)
    for r in T:
        if not r['ty'] and r['new'] in words: print(r['old'],r['new'],list(words[r['new']])[:3])
        if r['ty']:
            for f,*_ in r['defs']:
                if re.search(rf"fn {r['new']}\b",open(f).read()): print(r['ty'],r['new'],f)
attr=lambda i:f'#[deprecated(note="R{i:03}")] '
if sys.argv[1]=='mark':
    for i,r in enumerate(T):
        for f,l,c,_ in r['defs']:
            L=open(f).read().split('\n'); L[l]=L[l][:c]+attr(i)+L[l][c:]; open(f,'w').write('\n'.join(L))
if sys.argv[1]=='apply':   # on the unmarked tree
    src={f:open(f).read().split('\n') for f in git('ls-files','*.rs').splitlines()}
    marked={(f,l) for r in T for f,l,_,_ in r['defs']}
    E=collections.defaultdict(dict); seen=collections.defaultdict(set)
    for i,r in enumerate(T):
        for f,l,_,c in r['defs']: E[f][l,c]=i
    for line in open('target/deprecations.json'):
        if 'deprecated' not in line: continue
        m=json.loads(line).get('message',{}); k=re.search(r': R(\d+)$',m.get('message',''))
        if not k: continue
        i=int(k[1]); o=T[i]['old']
        for s in m['spans']:
            f=os.path.normpath(s['file_name'])
            if f not in src or 'deprecated field' in m['message']: continue
            l=s['line_start']-1; c=s['column_start']-1-(len(attr(0)) if (f,l) in marked else 0); t=src[f][l]
            if c<0: continue
            if 'variant' in m['message'].split('`')[0] or (not T[i]['ty'] and re.search('method|associated',m['message'].split('`')[0])):
                if re.search(rf'\b{o}::$',t[:c]): E[f][l,c-len(o)-2]=i
                else:
                    for k in range(l,max(l-4,-1),-1):
                        if x:=re.search(rf'\b{o}::[{{*]',src[f][k]): E[f][k,x.start()]=i; break
            elif x:=re.match(rf'(?:\w+::)*({o})\b',t[c:]): E[f][l,c+x.start(1)]=i
    ndefs=collections.Counter(w for L in src.values() for w in re.findall(r'(?:struct|enum|trait|type) ([A-Z]\w+)','\n'.join(L)))
    for f,L in src.items():   # doc links, and glob imports of variants
        here=set(E[f].values()); cnt=collections.Counter(T[i]['old'] for i in here)
        for l,t in enumerate(L):
            if '`' not in t and '::*' not in t: continue
            for i,r in enumerate(T):
                o=r['old']
                if o not in t: continue
                own=any(d[0]==f for d in r['defs'])
                if r['ty']: rx=rf"`(?:\w+::)*(?:{r['ty']}{'|Self' if own else ''})::({o})\b"
                elif (i in here and cnt[o]==1) or ndefs[o]==1: rx=rf'(?:`|\]\(|use )(?:[a-z_]+::)*({o})(?:`|::|\))'
                else: continue
                if '//' in t or i in here and '::*' in t:
                    for x in re.finditer(rx,t): E[f].setdefault((l,x.start(1)),i)
    done=set()
    for g in dict.fromkeys(r['g'] for r in T):
        done.add(g); touched=[]
        for f,es in E.items():
            if not any(T[i]['g']==g for i in es.values()): continue
            L=list(src[f])
            for (l,c),i in sorted(es.items(),reverse=True):
                r=T[i]
                if r['g'] in done: L[l]=L[l][:c]+r['new']+L[l][c+len(r['old']):]
            open(f,'w').write(re.sub(r'\b([A-Z]\w+) as \1\b',r'\1','\n'.join(L)))
        import textwrap
        body=', '.join(f"{r['old']} -> {r['new']}" for r in T if r['g']==g and not r['ty'] and r['defs'])
        git('commit','-qam',g+'\n\nOnly Rust names change.\n\n'+textwrap.fill(body,72))
