"""A cluster with an authorizer, whose ACLs change while tenants write, read and alter topics.

`clients` act, `checker` judges every answer by the ACLs of its time, and `scenario` runs a seed.
"""
