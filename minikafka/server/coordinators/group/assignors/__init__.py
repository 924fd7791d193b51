"""Server-side assignors: `uniform` and `range` of consumer groups, `simple` of share groups,
`sticky` of streams groups.

Each is a function `assign` from the members with what they have to the next target assignment.
Equal input gives equal output, whatever the order of the members.
"""
