"""vocabulary: rename booking to book transfer

The proposal kind `book` and the cause and purpose `booking` become
`book-transfer`, the error code becomes `book-transfer-invalid`, the column
`booking` becomes `book_transfer`, and the policy's `bookings` becomes
`book_transfers` (`book-transfers` in TOML). The tag from which IDs are derived
stays, so IDs don't change."""
# Here a booking is any entry in the ledger.
POSTING = r'^console/src/chart\.rs|^projections/src/.*/(accounts|days)\.rs'
term('bookings', 'postings', only=POSTING)
term('booking', 'posting', only=POSTING)
# The kind of proposal.
sub(r'\b(Subject::|Self::|" = )Book\(', r'\1BookTransfer(', only=r'\.(rs|patch|md)$')
sub(r'''(["'])book\1(?!, \d+, \w+::)''', r'\1book-transfer\1')
sub(r'(kind `|propose-|subject-)book(?![\w-])', r'\1book-transfer')
move('domain/tests/golden/proposal.subject-book.v1.txt', 'domain/tests/golden/proposal.subject-book-transfer.v1.txt')
move('domain/src/proposal/kinds/book.rs', 'domain/src/proposal/kinds/book_transfer.rs')
sub(r'kinds/book\.rs', 'kinds/book_transfer.rs')
sub(r'\b(mod|use) book\b', r'\1 book_transfer', only='^domain/src/proposal/')
# Fields and columns are snake_case. Enum values and the keys of policy files are kebab-case.
sub(r'(object\(\s*"|get\("|column `|sums in `)booking\b', r'\1book_transfer')
sub(r'"booking"(?=: booking_size)', '"book_transfer"', only='^projections/')
sub(r'"bookings"(?=[:\]])', '"book_transfers"')
sub(r'^bookings =', 'book-transfers =', only=r'\.(toml|md)$')
sub(r'"bookings: ', '"book-transfers: ', only='^domain/src/')
sub(r'\bbookings\b', 'book_transfers', only=r'spellings\.txt')
sub(r'^(\s*)booking\b', r'\1book-transfer', only=r'spellings\.txt')
sub(r'\bbooking(?=\["|\}\}| = )', 'book_transfer', only=r'\.(md|py)$')
sub(r',booking,', ',book-transfer,', only=r'\.rs$')
term('bookings', 'book transfers', bare='-')
term('booking', 'book transfer', bare='-', keep=r'strongroom/booking/v1')
