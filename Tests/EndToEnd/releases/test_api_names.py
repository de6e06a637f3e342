"""A regenerated client keeps the classes and methods that it had with the previous release."""

import pytest

from kit import releases
from kit.rig import Rig


def generated_names(description: dict) -> set[str]:
    operations = {operation["operationId"] for methods in description["paths"].values()
                  for operation in methods.values()}
    return operations | set(description["components"]["schemas"])


@pytest.mark.release("0.7.0")
def test_schemas_and_operations_keep_their_names(rig: Rig) -> None:
    node = rig.relay
    node.program = releases.program("0.7.0")
    rig.start()
    earlier = generated_names(node.get("/v1/openapi.json"))
    node.stop()
    node.program = rig.program
    node.start()
    current = generated_names(node.get("/v1/openapi.json"))
    rig.equal("the missing names", sorted(earlier - current), [])
