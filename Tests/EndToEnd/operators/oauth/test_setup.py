"""`setup` with the OAuth options of Microsoft 365, at Dovecot and a token endpoint."""

import pytest

from operators.oauth.provider import CLIENT, USER
from operators.oauth.test_oauth import OAuthRig


@pytest.mark.parametrize("had_password", [False, True])
def test_setup_tries_the_client_secret(rig: OAuthRig, had_password: bool) -> None:
    node = rig.relay
    del node.settings["route"]
    rig.start()
    words = ("setup", "shop.test", "--yes", "--provider", "microsoft365", "--user", USER,
             "--via", f"smtp://smart.test:{rig.smart_host.port}", "--client-id", CLIENT,
             "--tenant", f"https://login.test:{rig.provider.port}/tenant/token")
    if had_password:
        rig.ends(rig.offline(*words[:-4], "--password-file", rig.file("former"), "--force"), 0)
    rig.ends(rig.offline(*words), 64, "--client-secret-file")
    rig.ends(rig.offline(*words, "--client-secret-file", rig.file("mistyped")), 65,
             "invalid_client", "nothing changed")
    rig.ends(rig.offline(*words[:-1], "https://unknown.test/token", "--client-secret-file",
                         rig.file(rig.provider.secret)), 65, "sudo env HTTPS_PROXY=")
    result = rig.offline(*words, "--client-secret-file", rig.file(rig.provider.secret))
    rig.ends(result, 0, f"relays mail from {USER}")
    if had_password:
        # The senders of a relay in use change only on request.
        rig.ends(result, 0, "posthouse config add -")
        assert "[[rewrite]]" not in node.command("config", "show")
        return
    node.send(to := rig.recipient())
    rig.equal("the sender", rig.arrived(to).sender, USER)
