// SourceEndpoints.swift - the endpoints that list, pause and resume source addresses.

extension API {
    package static let listSources = HTTPEndpoint(
        .get, "/v1/sources", name: "listSources", topic: "Sites", permission: .readCluster,
        summary: "Lists the source addresses, and which mail each of them does not get.",
        answer: SourcesDocument.self, errors: .ofReading)

    package static let pauseSource = HTTPEndpoint(
        .post, "/v1/sources/pause", name: "pauseSource", topic: "Sites",
        permission: .operateCluster,
        summary: "Stops sending from an address, to one provider or to all providers.",
        request: SourceRequest.self, answer: SourceChangeDocument.self,
        errors: [.noSuchSource, .noSuchProvider] + .ofChanging,
        details: "Mail uses the other addresses of its pool, and waits if all of them are paused.")

    package static let resumeSource = HTTPEndpoint(
        .post, "/v1/sources/resume", name: "resumeSource", topic: "Sites",
        permission: .operateCluster,
        summary: "Ends an address's pauses, and the restrictions that refusals have caused.",
        request: SourceRequest.self, answer: SourceChangeDocument.self,
        errors: [.noSuchSource, .noSuchProvider] + .ofChanging)
}

/// `posthouse.source_list/1`.
package struct SourcesDocument: Document {
    package static let restrictionsMax = 20

    /// The worst first.
    package enum State: String, Sendable, CaseIterable {
        case paused, refused, limited, open
    }

    package var sources: [Source] = []

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitSchema("posthouse.source_list/1")
        visitor.visit("sources", &self.sources, "By state, the worst first.")
    }

    package struct Source: Document {
        package var source = "-"
        /// A `State`.
        package var state = State.open.rawValue
        package var pools: [String] = []
        package var nodes: [String] = []
        package var restrictions: [Restriction] = []
        package var restrictionCount = 0

        package init() {}

        package mutating func visitMembers(_ visitor: inout MemberVisitor) {
            visitor.visit(
                "source", &self.source, "An IP address, or `node NAME` for a node that states none."
            )
            visitor.visit(
                "state", &self.state,
                "`paused` by an operator for all providers, `refused` by a provider or by a DNS "
                    + "check, `limited` in another way, or `open`.")
            visitor.visit("pools", &self.pools)
            visitor.visit("nodes", &self.nodes, "The members that have the address.")
            visitor.visit(
                "restrictions", &self.restrictions,
                "The first \(SourcesDocument.restrictionsMax), beginning with an operator's pauses."
            )
            visitor.visit("restriction_count", &self.restrictionCount)
        }
    }

    /// Some mail that an address does not get.
    package struct Restriction: Document {
        package enum Cause: String, Sendable, CaseIterable {
            case byOperator = "operator"
            case blockList = "block_list"
            case hostName = "host_name"
            case spf, blocked, deferred, rate
        }

        /// A `Cause`.
        package var cause = "-"
        package var provider: String?
        package var senderDomain: String?
        package var isOfOneClient = false
        package var since: String?
        package var nextProbe: String?
        package var reply: String?
        package var sentence = "-"
        package var remedy = "-"

        package init() {}

        package mutating func visitMembers(_ visitor: inout MemberVisitor) {
            visitor.visit(
                "cause", &self.cause,
                "`operator`, `block_list`, `host_name`, `spf`, `blocked`, `deferred` or `rate`.")
            visitor.visit("provider", &self.provider, "Null for all providers.")
            visitor.visit("sender_domain", &self.senderDomain, "Null for all senders.")
            visitor.visit(
                "one_client", &self.isOfOneClient,
                "Only one client's mail was refused, so other clients still use the address.")
            visitor.visit("since", &self.since)
            visitor.visit(
                "next_probe", &self.nextProbe, "From when a message may test the address again.")
            visitor.visit("reply", &self.reply, "The provider's reply, or the DNS check's result.")
            visitor.visit("sentence", &self.sentence, "The restriction in words.")
            visitor.visit("remedy", &self.remedy)
        }
    }
}

/// The body of `POST /v1/sources/pause` and `POST /v1/sources/resume`.
package struct SourceRequest: Document {
    package var source = ""
    package var provider: String?

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitRequired(
            "source", &self.source, "An IP address, or the name of a node that states no address.")
        visitor.visit(
            "provider", &self.provider,
            "A provider's name, a domain or a next hop. The default is all providers.")
    }
}

/// `posthouse.source_change/1`.
package struct SourceChangeDocument: Document {
    package var source = "-"
    package var provider: String?
    package var changed = 0
    package var isPoolPaused = false

    package init() {}

    package mutating func visitMembers(_ visitor: inout MemberVisitor) {
        visitor.visitSchema("posthouse.source_change/1")
        visitor.visit("source", &self.source)
        visitor.visit("provider", &self.provider, "Null for all providers.")
        visitor.visit("changed", &self.changed, "The restrictions that have begun or ended.")
        visitor.visit(
            "pool_paused", &self.isPoolPaused,
            "All addresses of one of its pools are now paused, so that mail waits.")
    }
}
