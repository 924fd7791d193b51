"""From a frame to its handler and back. The handlers themselves are in `api`.

Every request passes `dispatcher`, which decodes it and makes its `context`. `handlers` says how a
handler is declared and what becomes of its errors.
"""
