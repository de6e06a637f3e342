"""After the tutorial of a single server: `init` and `join` preserve what `setup` has created."""

import dkim

from tutorials.growth import do, until
from tutorials.world import ADDRESSES, World


def run(world: World) -> None:
    new = ADDRESSES["mx2"]
    do(world, "mx2", "install-package")
    do(world, "mail", f"posthouse init && posthouse token create >t && scp t {new}:join.token")
    do(world, "mx2", f"posthouse join {ADDRESSES['mail']} --join-token-file join.token "
                     "--hostname mx2.example.com")
    until(world, "outside", f"swaks --server {new}:587 --tls --auth PLAIN --auth-user app "
                            "--auth-password PASSWORD --from hello@example.com "
                            "--to dan@example.net", "250 2.0.0")
    assert dkim.verify(world.host.mail_for("dan@example.net").content, dnsfunc=world.text_record)
