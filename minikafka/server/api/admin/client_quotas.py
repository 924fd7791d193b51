"""Handler of DescribeClientQuotas (key 48, v0-1; KIP-546).

Quotas are part of the cluster metadata, so any broker can answer.
"""

from typing import Final

from minikafka.protocol.apis import ApiKey
from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.protocol.messages.describe_client_quotas import (
    ComponentData,
    DescribeClientQuotasRequest,
    DescribeClientQuotasResponse,
    EntityData,
    EntryData,
    ValueData,
)
from minikafka.runtime.slices import Steps
from minikafka.server.dispatch.context import RequestContext
from minikafka.server.dispatch.handlers import handles
from minikafka.server.dispatch.long_responses import encode_listing
from minikafka.server.metadata.image import QuotaEntity
from minikafka.server.security.authorizer.permissions import Permission

_EXACT: Final = 0
_DEFAULT: Final = 1
_ANY: Final = 2
_USER_TYPES: Final = ("user", "client-id")
_TYPES: Final = (*_USER_TYPES, "ip")


def refuse_description(
    context: RequestContext, request: DescribeClientQuotasRequest, error: KafkaError
) -> DescribeClientQuotasResponse:
    """Build a DescribeClientQuotas error response, whose list of entries is null."""
    return DescribeClientQuotasResponse(
        error_code=int(error.code), error_message=error.message, entries=None
    )


@handles(
    ApiKey.DESCRIBE_CLIENT_QUOTAS,
    refusal=refuse_description,
    needs=[Permission.DESCRIBE_CLUSTER_CONFIGS],
)
def describe_client_quotas(
    context: RequestContext, request: DescribeClientQuotasRequest
) -> Steps[DescribeClientQuotasResponse]:
    """Return the quotas of the entities that match every component of the filter.

    A strict filter excludes entities that have additional components. Raises INVALID_REQUEST for an
    invalid filter and UNSUPPORTED_VERSION for an unknown entity type.
    """
    components: dict[str, ComponentData] = {}
    for component in request.components:
        _check(component, components)
        components[component.entity_type] = component
    if "ip" in components and any(kind in components for kind in _USER_TYPES):
        raise _invalid(
            "Invalid entity filter component combination. IP filter component should not be used "
            "with user or clientId filter component."
        )
    quotas = context.services.image.client_quotas

    def describe(entity: QuotaEntity) -> EntryData | None:
        if entity not in quotas or not _matches(entity, components, strict=request.strict):
            return None
        return EntryData(
            entity=[EntityData(entity_type=kind, entity_name=name) for kind, name in entity],
            values=[ValueData(key=key, value=value) for key, value in quotas[entity].items()],
        )

    entries = yield from encode_listing(context, EntryData, map(describe, list(quotas)))
    return DescribeClientQuotasResponse(entries=entries)


def _check(component: ComponentData, before: dict[str, ComponentData]) -> None:
    kind, match_type, match = component.entity_type, component.match_type, component.match
    if match_type == _EXACT and match is None:
        raise _invalid("Request specified MATCH_TYPE_EXACT, but set match string to null.")
    if match_type in (_DEFAULT, _ANY) and match is not None:
        name = "MATCH_TYPE_DEFAULT" if match_type == _DEFAULT else "MATCH_TYPE_SPECIFIED"
        raise _invalid(f"Request specified {name}, but also specified a match string.")
    if match_type not in (_EXACT, _DEFAULT, _ANY):
        raise _invalid(f"Unknown match type {match_type}")
    if not kind:
        raise _invalid("Invalid empty entity type.")
    if kind in before:
        raise _invalid(f"Entity type {kind} cannot appear more than once in the filter.")
    if kind not in _TYPES:
        raise KafkaError(ErrorCode.UNSUPPORTED_VERSION, f"Unsupported entity type {kind}")


def _matches(entity: QuotaEntity, components: dict[str, ComponentData], *, strict: bool) -> bool:
    names = dict(entity)
    if strict and len(names) != len(components):
        return False
    for kind, component in components.items():
        if kind not in names:
            return False
        # A filter for the default entity has a null match, and the default entity has a null name,
        # so the same comparison covers that case.
        if component.match_type != _ANY and names[kind] != component.match:
            return False
    return True


def _invalid(text: str) -> KafkaError:
    return KafkaError(ErrorCode.INVALID_REQUEST, text)
