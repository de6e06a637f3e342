"""A port's description is complete, and OpenAPI Generator creates working clients from it."""

import json
import re
import subprocess
from pathlib import Path

import pytest

from kit.http_client import request
from kit.system import ROOT, Failure, need
from tenants.api.api_rig import APIRig
from tenants.api.test_confinement import operations
from tenants.api.test_openapi import RUN_SECONDS, TOOLS

# These header fields come from browsers, the console and proxies.
NO_PARAMETERS = {"Sec-Fetch-Site", "Posthouse-Client", "X-Forwarded-For", "X-Forwarded-Proto"}


def execute(rig: APIRig, *command: object) -> str:
    """Java's optimizing compiler would double the CPU time of such a short run."""
    ended = subprocess.run(
        ["env", "JAVA_TOOL_OPTIONS=-XX:TieredStopAtLevel=1 -XX:+UseSerialGC", "PYTHONPATH=client",
         *map(str, command)], cwd=rig.folder, capture_output=True, text=True, timeout=RUN_SECONDS)
    if ended.returncode != 0:
        raise Failure(f"{command[0]} has failed:\n{ended.stdout[-4000:]}{ended.stderr[-4000:]}")
    return ended.stdout


def generate(rig: APIRig, address: str, language: str) -> None:
    need({"java": "default-jre-headless"})
    if not (TOOLS / "openapi-generator-cli").exists():
        raise Failure("openapi-generator-cli is missing: run Deploy/setup --tests")
    (rig.folder / "openapi.json").write_text(request(address, "/v1/openapi.json").text)
    execute(rig, TOOLS / "openapi-generator-cli", "generate", "-i", "openapi.json", "-g", language,
            "-o", "client", "--package-name", "posthouse", "--global-property",
            "apiTests=false,modelTests=false,apiDocs=false,modelDocs=false")


def open_platform(rig: APIRig) -> str:
    """Starts the node, and returns the token of a platform that has the account `shop`."""
    rig.start()
    rig.customer("shop")
    token = str(rig.relay.ask("key create mall --role platform")["token"])
    rig.relay.request("/v1/accounts/shop", {"platform": "mall"}, method="PATCH")
    return token


def test_python(rig: APIRig) -> None:
    token, to = open_platform(rig), rig.recipient()
    generate(rig, rig.relay.api, "python")
    seen = json.loads(execute(
        rig, TOOLS / "python3", "-B", Path(__file__).with_name("generated_client.py"),
        f"http://{rig.relay.api}", token, to))
    sent = rig.relay.wait_for_event(event="accepted")["id"]
    rig.check("a DKIM record", "v=DKIM1" in seen.pop("record"))
    rig.equal("what the client has seen", seen, {
        "accounts": ["shop"], "ids": [sent, sent],
        "events": [[sent, 250, {"order": 4711, "items": ["tea"]}, {"campaign": "spring"}]],
        "checked": "new.test", "domains": ["new.test", "shop.test"],
        "removed": [404, "no_such_domain"]})
    for part in (b"X-Order: 4711", b"a.txt"):
        rig.check(f"{part!r} in the message", part in rig.arrived(to).content)


@pytest.mark.long
@pytest.mark.parametrize("port", ["api", "admin"])
def test_typescript(rig: APIRig, port: str) -> None:
    need({"tsc": "node-typescript"})
    rig.start()
    generate(rig, getattr(rig.relay, port), "typescript-fetch")
    (rig.folder / "send.ts").write_text("""
        import { SendingApi } from "./client";
        export const id: Promise<string> = new SendingApi().sendMessage({
          posthouseAccount: "shop",
          injectionRequest: { from: "app@shop.test", to: ["jo@far.test"], text: "Hello.",
            meta: { order: 4711 }, tags: [{ name: "campaign", value: "spring" }] },
        }).then(answer => answer.messages[0].id);
        """)
    # Before version 4.9, TypeScript infers no types from the generator's checks with `in`.
    errors = execute(rig, "tsc", "--noEmit", "--strict", "--noImplicitAny", "false", "--target",
                     "es2020", "--moduleResolution", "node", "--skipLibCheck", "send.ts")
    rig.equal("the compiler's errors", errors, "")


def test_one_form(rig: APIRig) -> None:
    """Generators mishandle every union except that with null."""
    def check(schema):
        for forms in (schema.get(key) for key in ("anyOf", "oneOf", "type")):
            if isinstance(forms, list):
                rig.check("one form", forms[1:] in (["null"], [{"type": "null"}]), schema)
        if further := schema.get("additionalProperties"):
            rig.check("no members of the type null", further != {"type": "null"}, schema)
        return schema

    rig.start()
    json.loads(request(rig.relay.admin, "/v1/openapi.json").text, object_hook=check)


def test_every_path(rig: APIRig) -> None:
    """The API port describes exactly those endpoints that it serves to a platform."""
    fields = {"Authorization": f"Bearer {open_platform(rig)}"}
    described = {(method, path): one for method, path, one in operations(rig.relay.api, True)}
    for method, path, _ in operations(rig.relay.admin):
        answer = request(rig.relay.api, re.sub(r"\{\w+\}", "1-1", path), None, fields, method)
        is_served = answer.status != 405 and '"error":"no_such_path"' not in answer.text
        rig.equal(f"whether {method} {path} is described", (method, path) in described, is_served)
        if answer.status == 400 and "Posthouse-Account" in answer.text:
            names = [one["name"] for one in described[method, path]["parameters"]]
            rig.check(f"the account of {method} {path}", "Posthouse-Account" in names, names)


def test_every_parameter(rig: APIRig) -> None:
    """A handler receives only its declared query and body, unless it reads the raw request."""
    rig.start()
    described = {parameter["name"] for _, _, one in operations(rig.relay.admin)
                 for parameter in one.get("parameters", []) if parameter["in"] == "header"}
    sources = {path.stem: path.read_text() for path in ROOT.glob("Sources/Control/**/*.swift")
               if not path.name.startswith("SES")}

    def files(pattern: str) -> set[str]:
        return {name for name, text in sources.items() if re.search(pattern, text)}

    every = "".join(sources.values())
    read = set(re.findall(r'headers\[named: "([\w-]+)"\](?! =\s)', every)) - NO_PARAMETERS
    rig.equal("the header fields that are read, and those that are described",
              read | {"Posthouse-Account", "Posthouse-Progress"}, described)
    rig.equal("the files that read a raw query", files(r"\buri\.(query|string)|\.queryParameters"),
              {"Call", "DevAccess", "Dispatcher", "PageRoutes", "PlatformAccess", "RouteList"})
    rig.equal("the files with routes that the description omits",
              files(r"permission: \.page\b|\.speaking\b"), {"HealthEndpoints", "FeedbackRoutes"})
