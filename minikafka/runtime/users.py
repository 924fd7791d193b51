"""Looks up the users of the operating system.

On Windows, `os.stat` reports user id 0 as the owner of every file. This module therefore supports
only the current user on Windows, and gives that user the id 0.
"""

import os
import sys

if sys.platform == "win32":

    def current_user_id() -> int:
        return 0

    def user_id_of(name: str) -> int:
        if name.casefold() != describe_user(0)[0].casefold():
            raise KeyError("on Windows, only the current user can be looked up")
        return 0

    def describe_user(user_id: int) -> tuple[str, frozenset[int]]:
        return os.environ.get("USERNAME", str(user_id)), frozenset()

else:
    import pwd

    def current_user_id() -> int:
        return os.geteuid()

    def user_id_of(name: str) -> int:
        """Return the id of the user with this name. Raises `KeyError` if there is no such user."""
        try:
            return pwd.getpwnam(name).pw_uid
        except KeyError:
            raise KeyError("there is no such user") from None

    def describe_user(user_id: int) -> tuple[str, frozenset[int]]:
        """Return a user's name and group ids.

        If the id is not in the user database, as is common in containers, return the id as the
        name, and no groups.
        """
        try:
            entry = pwd.getpwuid(user_id)
        except KeyError:
            return str(user_id), frozenset()
        return entry.pw_name, frozenset(os.getgrouplist(entry.pw_name, entry.pw_gid))
