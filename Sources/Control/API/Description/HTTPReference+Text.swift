// HTTPReference+Text.swift - the parts of the HTTP reference that hold for all endpoints.

extension HTTPReference {
    static let introduction = """
        # HTTP

        Generated from the declarations of the endpoints by `posthouse docs http`; do not edit. \
        [`GET /v1/openapi.json`](#get-v1openapijson) describes the same for programs.

        Every node serves these endpoints on its admin port, `127.0.0.1:8680` by default. The \
        commands use the same endpoints, and `-o json` prints their answers. Any node answers for \
        the whole cluster. The [port for applications](../Guides/Accounts.md#open-the-api-port) \
        serves those that an account's key may call.

            curl -H "Authorization: Bearer $TOKEN" --cacert ca.pem \
        'https://10.0.0.1:8680/v1/queue?state=held'

        | endpoint | does | [permission](#permissions) |
        |---|---|---|

        """

    static let permissions = """

        ## Permissions

        Each endpoint needs one permission. A [key](../Guides/Console.md#api-keys-for-operators) \
        has those of its role, and the admin token has all. Send either as `Authorization: \
        Bearer TOKEN`. The last column holds on a loopback port without `admin.token_file`, \
        for requests that show no sign of a proxy. Once the relay has an operator's key or single \
        sign-on, only root and the relay's own user have `send` \
        [without a key](../Guides/Console.md#without-an-api-key).

        | permission | allows | roles | without a key |
        |---|---|---|---|

        """

    static let conventions = """
        Requests with a JSON body need `Content-Type: application/json`. A compressed body is \
        refused. An unknown or repeated \
        member or parameter is an error; only a parameter that is a list may be repeated. Only \
        `/livez`, `/readyz` and `/metrics` ignore their query. Answers \
        name their form in `schema`, and may gain members in later versions. Ids are strings, \
        times are RFC 3339 in UTC, sizes are bytes, and members that end in `_ms` are \
        milliseconds. [Limits](APILimits.md) has the greatest sizes and counts.

        `since` and `until` take an age such as `2h`, a date, or a time such as \
        `2026-03-02 22:00` or `2026-03-02T22:00:00+0100`, as the commands do. A time without a \
        zone is in UTC. `send_at` takes the same times, but only with a zone.

        Encode a query as a form does, or with `%20` for a space. A bare `+` is a space in search \
        words, and stays a plus in `ann+x@example.org` and `+01:00`. `%2B` is always a plus.

        ### Long requests

        A change such as dropping a million messages can take minutes. To follow it, send \
        `Posthouse-Progress: true`. This works for every request that changes something, except \
        those that send mail, and for `GET /v1/address`. If the request takes less than a second, \
        you get the usual answer. \
        Otherwise you get 200 with the type `application/vnd.posthouse.progress`, and a line \
        every half second. The last such line has the real `status`, and the usual body follows it:

            {"schema":"posthouse.progress/1","done":41000}
            {"schema":"posthouse.progress/1","done":52000,"status":200}
            {"schema":"posthouse.action/1","matched":52000,"changed":52000,"in_flight":0}

        Only the verbs of the queue and `drop-delivered` count the recipients that are `done`. \
        With the header field, they also stop when the client closes the connection. If the \
        client closes only its sending side, it gets the counts so far, with `"stopped":true`. \
        All other requests run to their end. An erasure counts the records that it has searched \
        or changed.
        """

    static let errors = """

        ## Errors

            {"schema":"posthouse.error/1","error":"no_such_path","reason":"no GET /v1/x here",\
        "leader":"a"}

        `error` is a constant code for programs, and `reason` is a sentence for people. `leader` \
        is null in 401, 403 and 503 `busy`. Every 503 has `Retry-After`; repeat the request then, \
        or at another node. An endpoint's own list leaves out what most can answer: `invalid`, \
        `unauthorized`, `forbidden`, `too_large` and `busy`. Every answer names the node's \
        release in the header field `Posthouse-Version`.

        | status | `error` | meaning |
        |--:|---|---|

        """

    static let overload = """

        ### Overload

        The port always keeps room for health checks and operators:

        - When all its [connections](APILimits.md) are in use, a new one replaces the connection \
        that has been silent longest, from the address that has the most. A connection is never \
        closed while the node works on its request.
        - While more than nine tenths of the connections wait for the node, new mail and \
        waiting requests for events get 503 `busy`.
        - When arriving bodies hold all upload memory, a further one gets 503 `busy`. A body of \
        up to 64 KiB is always taken.
        - An upload is *slow* when it has fallen 10 seconds behind 64 KiB a second. A slow upload \
        is cut off with 503 `busy`, but only when another upload needs its memory.

        """
}
