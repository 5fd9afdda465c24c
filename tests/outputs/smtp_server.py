"""Runs Debian's aiosmtpd in the current folder. Arguments: the ports for plain text, STARTTLS with a login, and TLS."""

import asyncio
import ssl
import sys
from pathlib import Path

from aiosmtpd.smtp import SMTP


class Mailboxes:
    async def handle_RCPT(self, server, session, envelope, address, options):
        if address.startswith("unknown"):
            return "550 No such user"
        envelope.rcpt_tos.append(address)
        return "250 OK"

    async def handle_DATA(self, server, session, envelope):
        folder = Path(*envelope.rcpt_tos)
        folder.mkdir(exist_ok=True)
        (folder / f"{len(list(folder.iterdir())):04}").write_bytes(envelope.content)
        return "250 OK"


async def main(plain, starttls, tls):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain("server.pem", "server.key")
    login = {
        "tls_context": context,
        "auth_required": True,
        "auth_callback": lambda how, *who: who == (b"node", b"planted"),
    }
    for port, options, wrapper in ((tls, {}, context), (starttls, login, None), (plain, {}, None)):
        await asyncio.get_running_loop().create_server(
            lambda options=options: SMTP(Mailboxes(), hostname="mx", data_size_limit=20_000, **options),
            "127.0.0.1",
            port,
            ssl=wrapper,
        )
    await asyncio.Event().wait()


if __name__ == "__main__":
    asyncio.run(main(*sys.argv[1:]))
