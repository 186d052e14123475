"""Block formats 1 to 4, and the view chain that certifies their blocks, as in docs/spec/older-formats.md.

The view chain and its receipts can also carry blocks of format 5. The rest of the verifier enters by two modules:
`upgraded` reads the old parts in a proof of format 5, and `files` checks the files with a view chain.
"""
