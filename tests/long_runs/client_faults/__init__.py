"""Runs the producers of real clients with one fault each, and checks what consumers then read.

`__main__` describes the run. `cells` defines the matrix. In each cell, `application` copies a
few inputs with the client's library, while `injection` and `relay` cause the fault. `verdict` names
what went wrong, and `exemptions` lists the failures that the manual admits.
"""
