#!/bin/bash
# The entry point of Bitnami's image, which start scripts call with run.sh as the argument.
exec "$@"
