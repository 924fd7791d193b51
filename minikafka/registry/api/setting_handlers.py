"""The HTTP handlers for configs, modes and schema contexts.

No handler modifies the registry's state directly. A handler for a write returns the records to
append.
"""

from minikafka.registry.api import bodies
from minikafka.registry.api.call import Call
from minikafka.registry.core import deletion, queries, settings
from minikafka.registry.core.content import Json
from minikafka.registry.core.records import Decision
from minikafka.registry.core.state import RegistryState
from minikafka.registry.core.subjects import context_named


def get_root(call: Call, state: RegistryState) -> Json:
    """Answer a health check with an empty object.

    Like every handler, this runs only after the registry has loaded its state from its topic.
    """
    return {}


def _inherits(call: Call) -> bool:
    return call.flag("defaultToGlobal") or "subject" not in call.path


def get_config(call: Call, state: RegistryState) -> Json:
    return settings.config_of(state, call.scope, inherited=_inherits(call))


def put_config(call: Call, state: RegistryState) -> Decision[Json]:
    changes = bodies.config_changes(call.body)
    echo = {"compatibility" if key == settings.LEVEL else key: changes[key] for key in changes}
    return Decision(settings.update_config(state, call.scope, changes).records, echo)


def delete_config(call: Call, state: RegistryState) -> Decision[Json]:
    return settings.delete_config(state, call.scope)


def get_mode(call: Call, state: RegistryState) -> Json:
    return {"mode": settings.mode_of(state, call.scope, inherited=_inherits(call))}


def put_mode(call: Call, state: RegistryState) -> Decision[Json]:
    mode = bodies.mode(call.body)
    records, _ = settings.set_mode(state, call.scope, mode, force=call.flag("force"))
    return Decision(records, {"mode": mode})


def delete_mode(call: Call, state: RegistryState) -> Decision[Json]:
    records, mode = settings.delete_mode(state, call.scope, recursive=call.flag("recursive"))
    return Decision(records, {"mode": mode})


def list_contexts(call: Call, state: RegistryState) -> list[str]:
    prefix = context_named(call.text("contextPrefix"))
    return call.page([each for each in queries.contexts(state) if each.startswith(prefix)])


def delete_context(call: Call, state: RegistryState) -> Decision[None]:
    return deletion.delete_context(state, context_named(call.path["context"]))
