#!/bin/bash
# The entry point of Apache's image, which start commands call with /etc/kafka/docker/run.
if [[ -n ${USE_SYSTEM_CA_CERTS-} ]]; then
    echo "ignoring USE_SYSTEM_CA_CERTS; to trust your own CAs, configure a trust store" >&2
fi
exec "$@"
