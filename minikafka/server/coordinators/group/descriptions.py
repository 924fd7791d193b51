"""Builds the entries of DescribeGroups and ListGroups responses."""

from __future__ import annotations

from itertools import chain
from typing import TYPE_CHECKING

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.describe_groups import DescribedGroup, DescribedGroupMember
from minikafka.protocol.messages.list_groups import ListedGroup
from minikafka.server.coordinators.group.classic.group import GroupState

if TYPE_CHECKING:
    from collections.abc import Collection, Iterator

    from minikafka.server.coordinators.group.state import GroupsState

CLASSIC_TYPE = "classic"
_DEAD = "Dead"
_NOT_FOUND_SINCE = 6


def describe(state: GroupsState, group_id: str, version: int) -> DescribedGroup:
    """Build the DescribeGroups entry for a classic group.

    A group that is unknown or not classic has the state Dead. Since version 6 of the API, it also
    gets the error GROUP_ID_NOT_FOUND (KIP-1043).
    """
    group = None if group_id in state.modern_groups else state.groups.get(group_id)
    if group is None:
        described = DescribedGroup(group_id=group_id, group_state=_DEAD)
        if version >= _NOT_FOUND_SINCE:
            described.error_code = int(ErrorCode.GROUP_ID_NOT_FOUND)
            known = group_id in state.modern_groups
            reason = "is not a classic group" if known else "not found"
            described.error_message = f"Group {group_id} {reason}."
        return described
    # Until the group is stable, the protocol and the members' metadata can still change, and the
    # members may have revoked their assignments.
    is_stable = group.state is GroupState.STABLE
    protocol = group.protocol if is_stable else None
    return DescribedGroup(
        group_id=group_id,
        group_state=group.state.value,
        protocol_type=group.protocol_type or "",
        protocol_data=protocol or "",
        members=[
            DescribedGroupMember(
                member_id=member.member_id,
                group_instance_id=member.instance_id,
                client_id=member.client_id,
                client_host=member.client_host,
                member_metadata=member.metadata(protocol),
                member_assignment=member.assignment if is_stable else b"",
            )
            for member in group.members.values()
        ],
    )


def list_groups(
    state: GroupsState, states: Collection[str], types: Collection[str]
) -> Iterator[ListedGroup]:
    """List the groups whose state is in `states` and whose type is in `types`.

    The comparison ignores case, and an empty filter matches every group.
    """
    wanted_states = {each.lower() for each in states}
    wanted_types = {each.lower() for each in types}

    def is_wanted(group_type: str, group_state: str) -> bool:
        return (not wanted_types or group_type in wanted_types) and (
            not wanted_states or group_state.lower() in wanted_states
        )

    classic_states = [each for each in GroupState if is_wanted(CLASSIC_TYPE, each.value)]
    modern_groups = state.modern_groups.copy()  # The caller may yield while iterating.
    classic = (
        ListedGroup(
            group_id=group.group_id,
            protocol_type=group.protocol_type or "",
            group_state=group.state.value,
            group_type=CLASSIC_TYPE,
        )
        for group in list(state.groups.values())
        if group.state in classic_states and group.group_id not in modern_groups
    )
    modern = (
        ListedGroup(
            group_id=group.group_id,
            protocol_type=group.kind.name,
            group_state=group.state,
            group_type=group.kind.name,
        )
        for group in modern_groups.values()
        if is_wanted(group.kind.name, group.state)
    )
    return chain(classic, modern)
