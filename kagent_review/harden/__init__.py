"""Edit a repository so that its agents can do less. See docs/guides/hardening.md.

`recipes` proposes edits, `places` finds the file that the user owns for each, and `splice` changes its text.
`trial` evaluates the result in memory and keeps only what works. `effects` says what agents lose.
"""
