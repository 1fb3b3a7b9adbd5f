"""Uses the generated package `systole_client` against the API at the given URL."""

import sys

from systole_client import Client, models
from systole_client.api.default import (
    act_on_resource,
    create_move,
    get_status,
    list_moves,
)


def main(url: str) -> None:
    client = Client(base_url=url, raise_on_unexpected_status=True)

    status = get_status.sync(client=client)
    assert status.quorate and status.nodes[0].name == "n1", status
    resources = {resource.id: resource for resource in status.resources}
    assert resources["one"].nodes == ["n1"], resources
    assert resources["many"].members[0].agent == "ocf:systole:Dummy", resources

    stop = models.ActOnResourceResourceAction.STOP
    plan = act_on_resource.sync("one", stop, client=client, dry_run=True)
    assert plan.interrupted[0].resource == "one", plan

    # The resource is stopped, because it is banned from the only node.
    move = models.CreateMoveBody(resource="two", node="n1", for_="30m")
    result = create_move.sync(client=client, body=move)
    assert result.changed, result
    moves = list_moves.sync(client=client).moves
    assert [(it.resource, it.ban) for it in moves] == [("two", False)], moves

    problem = create_move.sync(client=client, body=models.CreateMoveBody(resource="none"))
    assert isinstance(problem, models.Problem) and problem.status == 404, problem


if __name__ == "__main__":
    main(sys.argv[1])
