"""vocabulary: rename includes fee to subtract fee

The field `includes_fee` becomes `subtract_fee` in the log, the API and the
projections."""
term('includes fee', 'subtract fee', keep=r'includes\s[\s/!#]*fee')
