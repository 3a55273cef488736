"""vocabulary: rename clearance to screening

This changes the streams `clearance-<id>` with their derived IDs and their event,
the proposal kind, the error codes `clearance-*`, the projection, job, paths and
permissions `clearances`, and the title of the signed text."""
TEXT = 'comment string prose'
sub(r'\b(needs? no|demands|waits? for its|and its|Demands) (?:a )?clearances?\b', r'\1 screening')
sub(r'a clearance by hand', 'a manual screening result')
sub(r'\b(an?|the|earlier|whose|Strongroom) clearance(?=[ ,])', r'\1 screening result', where=TEXT)
sub(r'(?<=and )clearances(?=\*)|(?<=prices, )clearances(?=, sanc)|(?<=not read )clearances', 'screening results', where=TEXT)
sub(r'\bClearances(?= that|: whether)', 'Screening results', where=TEXT)
sub(r'_CLEARANCE_S\b', '_SCREENING_AGE_S')
term('clearances', 'screenings')
term('clearance', 'screening')
