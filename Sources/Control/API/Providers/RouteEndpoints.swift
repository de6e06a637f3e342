// RouteEndpoints.swift - the endpoint that tries a route, and its documents.

extension API {
    package static let checkRoute = HTTPEndpoint(
        .post, "/v1/routes/check", name: "checkRoute", topic: "Sites", permission: .operateCluster,
        summary: "Tries a route up to the sign-in or to RCPT, and sends no mail.",
        request: RouteCheckRequest.self, answer: RouteCheckDocument.self, errors: .ofReading,
        details: "The node that is asked connects to the next hop, and to each fallback. That "
            + "can take 90 seconds. A route that does not work is answered with 200 too.")
}

package struct RouteCheckRequest: Document {
    package var to = ""
    package var from: String?
    package var account: String?
    package var recipient: String?
    package var user: String?
    package var client: String?
    package var provider: String?
    package var stream: String?
    package var list: String?
    package var tags: [String]?
    package var size: Int?
    package var incoming: Bool?
    package var route: String?

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitRequired("to", &self.to, "A recipient's domain or address.")
        visitor.visitIfPresent("from", &self.from, "The envelope sender, for routes by sender.")
        visitor.visitIfPresent("account", &self.account, "For routes and pools by account.")
        visitor.visitIfPresent(
            "rcpt", &self.recipient,
            "Also give `from` and this recipient to a route's host, to see whether it relays.")
        visitor.visitIfPresent("user", &self.user, "An SMTP user, or an API key's name or id.")
        visitor.visitIfPresent("client", &self.client, "The client's IP address.")
        visitor.visitIfPresent("provider", &self.provider, "By default, the DNS is asked.")
        visitor.visitIfPresent("stream", &self.stream, "`transactional` or `bulk`.")
        visitor.visitIfPresent("list", &self.list, "The message's list.")
        visitor.visitIfPresent("tags", &self.tags, "The message's tags, each as `NAME=VALUE`.")
        visitor.visitIfPresent("size", &self.size, "The message's size in bytes.")
        visitor.visitIfPresent("incoming", &self.incoming, "The client may not relay.")
        visitor.visitIfPresent("route", &self.route, "Try the route of this name instead.")
    }
}

package struct RouteCheckDocument: Document {
    package struct Line: Document {
        package var kind = ""
        package var text = ""

        package init() {}

        package mutating func visitMembers(_ visitor: inout MemberVisitor) {
            visitor.visit("kind", &self.kind, "`sent`, `received` or `note`.")
            visitor.visit("text", &self.text, "Without secrets.")
        }
    }

    package struct Host: Document {
        package var via = ""
        package var works = false
        package var refused: String?
        package var result = ""
        package var dialogue: [Line] = []

        package init() {}

        package mutating func visitMembers(_ visitor: inout MemberVisitor) {
            visitor.visit("via", &self.via, "As in the settings; `mx` without a route.")
            visitor.visit("works", &self.works)
            visitor.visitIfPresent("refused", &self.refused, "`login`, `sender` or `recipient`.")
            visitor.visit("result", &self.result, "One sentence.")
            visitor.visit("dialogue", &self.dialogue)
        }
    }

    package var node: String?
    package var route: String?
    package var works = false
    package var hosts: [Host] = []

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitSchema("posthouse.route-check/1")
        visitor.visitIfPresent("node", &self.node, "The node that has tried.")
        visitor.visitIfPresent("route", &self.route, "Its file and line; absent without a route.")
        visitor.visit("works", &self.works, "Whether all of `hosts` work.")
        visitor.visit("hosts", &self.hosts, "The next hop, then its fallbacks.")
    }
}
