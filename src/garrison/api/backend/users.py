"""Lists the local users and resets their logins for root on a node. `access.commands` has checked the account."""

from __future__ import annotations

from collections.abc import Sequence

from garrison.access import change as security_change
from garrison.access import passwords
from garrison.access.model import Security, User
from garrison.access.rpc import ApplyLoginReset, ListedUser, ReadUsers
from garrison.api.ports import Api
from garrison.cluster.audit.recorder import acting_as
from garrison.coordination.dispatcher import handler
from garrison.core.errors import Refused
from garrison.core.log import printable
from garrison.core.rpc import Acknowledged


class UserHandlers:
    """Answers the requests of `garrison users` and `rbac_control`."""

    def __init__(self, api: Api) -> None:
        self._api = api

    @handler
    async def _read_users(self, request: ReadUsers) -> Sequence[ListedUser]:
        security = self._api.accounts.store.current_security()
        return [_build_listed_user(security, user) for user in security.users.values()]

    @handler
    async def _apply_login_reset(self, request: ApplyLoginReset) -> Acknowledged:
        reset, accounts, password_hash = request.reset, self._api.accounts, ""
        if reset.part == "password":
            passwords.require_strong_password(reset.password)
            password_hash = await accounts.hash_password(reset.password)

        def reset_login(security: Security) -> tuple[Security, None]:
            if (user := security.find_user(reset.user)) is None:
                raise Refused(f"there is no user {printable(reset.user)}: see garrison users list", 5001)
            if password_hash:
                return security_change.set_password(security, user.id, password_hash), None
            return security_change.remove_second_factor(security, user.id), None

        with acting_as(user=request.account, via="tool"):
            await accounts.store.update_security_data(reset_login)
            description = f"{reset.part} of {reset.user} reset on {request.node}"
            await self._api.cluster.record_change("API security changed", description, request.account)
        return Acknowledged()


def _build_listed_user(security: Security, user: User) -> ListedUser:
    roles = [security.roles[role].name for role in user.roles if role in security.roles]
    return ListedUser(user.id, user.name, roles, security.describe_second_factor(user))
